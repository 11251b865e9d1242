"""Volumes in another Ceph cluster are saved and restored like the cloud's own, also after that cluster is lost."""

import json

import pytest

from harness import process
from harness.backups import NEVER, Store, User, assert_has, write
from harness.built import LOLIGO
from harness.cluster import loligo, loligo_refuses
from harness.wait import wait_for

pytestmark = pytest.mark.long

SMALL = "--osds 1 --osd-size 4G"


class Site:
    """A server with a local root disk, and a volume in the other cluster. Both clusters have a pool `volumes`."""

    def __init__(self, other, own):
        self.other = other
        self.own = own
        other.up(SMALL)
        other.create_pool("volumes")
        keyring = other.dir / "guests.keyring"
        keyring.write_text(other.ceph("auth get-or-create client.guests mon", "profile rbd", "osd", "profile rbd pool=volumes"))

        own.up(SMALL)
        own.configure_cloud("[identity]\npassword_hash_rounds = 4")
        own.up("--cloud --empty --fake-hypervisor --steward")
        login = ["--user", "guests", "--keyring", keyring, "--ceph-conf", other.conf]
        loligo("cloud backend add old --pool volumes --dir", own.dir, *login)

        admin = self.admin = User.administrator(own.dir)
        self.root = f"/volume/v3/{admin.project}"
        admin.ok("POST", f"{self.root}/types", {"volume_type": {"name": "old", "extra_specs": {"volume_backend_name": "old"}}})
        [default] = [found["id"] for found in admin.ok("GET", f"{self.root}/types")["volume_types"] if found["name"] != "old"]
        admin.ok("POST", f"{self.root}/types/{default}/extra_specs", {"extra_specs": {"volume_backend_name": "ceph"}})
        admin.add_flavor()

        made = admin.ok("POST", admin.paths["volume"], {"volume": {"size": 1, "name": "data", "volume_type": "old"}})
        self.volume = admin.until("volume", made["volume"]["id"], "available")["id"]
        self.server = admin.new_server("web", [self.volume])
        self.store = Store(own.dir / "store", own.dir / "store.key")
        self.store.backup("store add here")
        admin.await_steward()

    def elsewhere(self, volume):
        return f"volumes/volume-{volume}:conf={self.other.conf}"

    def snapshots(self):
        return json.loads(loligo("rbd -c", self.other.conf, "snap", "ls", "--format", "json", f"volumes/volume-{self.volume}"))


def test_a_volume_of_another_cluster_is_saved_and_comes_back_in_each_way(own_cluster):
    site = Site(own_cluster(), own_cluster())
    admin = site.admin
    data = site.elsewhere(site.volume)

    loligo("schedule add nightly backup cloud --store here --keep last=1", *NEVER)
    write(data, 1)
    loligo("schedule run nightly")
    write(data, 2)
    assert " 4.0 MiB read" in loligo("schedule run nightly")
    assert len(site.snapshots()) == 1
    backup = site.store.newest(f"server:{site.server}")

    write(data, 3)
    admin.act(site.server, "os-stop", "SHUTOFF")
    printed = loligo("backup restore", backup, "--store", "here", "--in-place")
    assert_has(data, 2)
    [undo] = [line.split()[1:] for line in printed.splitlines() if "--in-cluster" in line]
    loligo(*undo)
    assert_has(data, 3)

    listed = admin.save(f"server:{site.server}", "here")
    copy = admin.restore(listed, "new", disk="vdb")
    assert copy["left_out"] == []
    assert_has(site.elsewhere(copy["item_id"]), 3)

    # The cloud's logins are no administrator's business.
    key = site.other.ceph("auth get-key client.guests").strip()
    assert key.encode() not in admin.ok("GET", "/compute/operator/records?only=pool_logins")
    assert admin.new_member("ann").ask("GET", "/compute/operator/records?only=pool_logins")[0] == 403

    loligo("rbd -c", site.other.conf, "rm", f"volumes/volume-{copy['item_id']}")
    loligo_refuses(1, f"volume {copy['item_id']} lacks its image .* of cluster", "backup check")
    admin.ok("DELETE", f"{admin.paths['volume']}/{copy['item_id']}")
    admin.until("volume", copy["item_id"], "gone")

    # Without its cluster, the server's last whole backup stays.
    site.other.down()
    loligo_refuses(1, "cannot reach the cluster", "schedule run nightly")
    assert backup in [found["id"] for found in site.store.backups()]
    loligo("backup restore", backup, "--store", "here", "--disk", "vdb", "--to", "volumes/rescued")
    assert_has("volumes/rescued", 2)

    # A restore of everything leaves the other cluster's disks alone.
    site.other.up()
    site.own.down()

    # `deploy apply` runs this command, and starts the cloud only if it succeeds.
    deployed = own_cluster()
    deployed.up(SMALL)
    entries = deployed.dir / "entries.json"
    store = {"url": str(site.store.folder), "key": site.store.key.read_text().strip()}
    entries.write_text(json.dumps({"steward/stores/here": json.dumps(store)}))
    loligo_refuses(1, "would write to them", "steward restore", entries, "here")
    loligo("steward resume")
    loligo("steward restore", entries, "here")
    deployed.down()

    new = own_cluster()
    source = ["--restore-from", site.store.folder, "--key-file", site.store.key, "--use-other-clusters"]
    restore = json.loads(new.up(SMALL, "--fake-hypervisor", "--json", *source))["restore"]
    assert restore["records_and_pools_agree"]
    assert any(f"volume-{site.volume} of cluster" in note for note in restore["notes"])
    assert site.volume not in loligo("rbd ls volumes")
    assert_has(data, 3)


def test_a_volume_whose_backend_is_gone_comes_back_with_the_default_type(own_cluster):
    site = Site(own_cluster(), own_cluster())
    write(site.elsewhere(site.volume), 1)
    backup = site.admin.save(f"server:{site.server}", "here")

    site.admin.ok("PUT", f"{site.root}/os-services/disable", {"host": "loligo@old", "binary": "cinder-volume"})
    as_new = ["--store", "here", "--new", "--openrc", site.own.dir / "openrc", "--disk", "vdb", "--json"]
    ended = process.attempt(LOLIGO, "backup", "restore", backup, *as_new)
    result = json.loads(ended.stdout)

    assert ended.returncode == 1
    assert "no backend of its type took the volume" in str(result["not_restored"])
    assert_has(f"volumes/volume-{result['restored'][-1]['id']}", 1)
    wait_for("the failed volumes to go", lambda: len(site.admin.all("volume")), 2)
