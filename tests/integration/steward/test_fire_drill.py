"""`up --restore-from` brings a whole cloud back with its templates, snapshots and Cinder backups, or says what it lacks."""

import json
import time

import pytest

from harness.backups import SERVERS, Store, User, assert_has, await_next_second, write
from harness.built import LOLIGO
from harness.cloud import IMAGES
from harness.cluster import loligo, loligo_refuses
from harness.process import attempt
from harness.wait import wait_until

SMALL = "--osds 1 --osd-size 8G"
TARGET = "iqn.2025-01.com.example:one"


def boot(admin, name, **source):
    [flavor] = admin.ok("GET", "/compute/v2.1/flavors?minRam=64&sort_key=memory_mb&limit=1")["flavors"]
    made = admin.ok("POST", SERVERS, {"server": {"name": name, "flavorRef": flavor["id"], "networks": "none"} | source})
    return admin.until("server", made["server"]["id"], "ACTIVE")["id"]


def make_template(admin, server, name):
    image = admin.ok("POST", f"{SERVERS}/{server}/action", {"createImage": {"name": name}})["image_id"]
    admin.until("server", server, "ACTIVE")
    return admin.until("image", image, "active")["id"]


def make(admin, kind, **fields):
    return admin.until(kind, admin.ok("POST", admin.paths[kind], {kind: fields})[kind]["id"], "available")["id"]


def give(giver, volume, taker):
    offer = giver.ok("POST", f"/volume/v3/{giver.project}/os-volume-transfer", {"transfer": {"volume_id": volume}})["transfer"]
    accept = {"accept": {"auth_key": offer["auth_key"]}}
    taker.ok("POST", f"/volume/v3/{taker.project}/os-volume-transfer/{offer['id']}/accept", accept)


class Site:
    """A cloud with two templates of one server. It is saved as a whole, and then that server is saved again."""

    def __init__(self, cluster):
        cluster.up(SMALL)
        cluster.configure_cloud("[identity]\npassword_hash_rounds = 4")
        cluster.up("--cloud --fake-hypervisor --fake-vcpus 16 --fake-memory 16G --empty --steward")
        admin = User.administrator(cluster.dir)
        admin.add_flavor()
        taker = admin.new_member("taker")

        # A backup cuts a disk of this size into parts.
        made = admin.ok("POST", admin.paths["volume"], {"volume": {"size": 65, "name": "root"}})["volume"]
        volume = admin.until("volume", made["id"], "available")["id"]
        admin.ok("POST", f"{admin.paths['volume']}/{volume}/action", {"os-set_bootable": {"bootable": True}})
        disk = {"uuid": volume, "source_type": "volume", "destination_type": "volume", "boot_index": 0}
        self.server = boot(admin, "web", block_device_mapping_v2=[disk])
        self.root = f"volumes/volume-{volume}"

        self.templates = {}
        for byte in 1, 2:
            write(self.root, byte)
            self.templates[byte] = make_template(admin, self.server, f"template {byte}")
        write(self.root, 3)

        self.kept = admin.new_volume("kept")
        write(f"volumes/volume-{self.kept}", 7)
        self.snapshot = make(admin, "snapshot", volume_id=self.kept)
        write(f"volumes/volume-{self.kept}", 8)
        self.cinder_backup = make(admin, "backup", volume_id=self.kept)
        write(f"volumes/volume-{self.kept}", 9)

        self.given = admin.new_volume("given")
        write(f"volumes/volume-{self.given}", 5)

        for pool in "disks", "iscsi":
            cluster.create_pool(pool, pgs=1)
        loligo("rbd create -s 8M disks/one")
        loligo("iscsi export add", TARGET, "disks/one")
        loligo("iscsi login add", TARGET, "host1")
        self.exports = loligo("iscsi export list")

        admin.ok("PATCH", f"/identity/v3/users/{admin.user}", {"user": {"name": "ops"}})
        self.store = Store(cluster.dir / "store", cluster.dir / "store.key")
        self.store.backup("store add here")
        self.store.backup("create cloud pool:disks")
        self.records = self.store.newest("whole cloud")

        await_next_second(time.time())
        write(self.root, 4)
        self.late = admin.new_volume("late")
        give(admin, self.given, taker)
        write(f"volumes/volume-{self.given}", 6)
        self.store.backup("create", f"server:{self.server}", f"volume:{self.late}", f"volume:{self.given}")
        cluster.down()

    def restore_flags(self):
        return [*SMALL.split(), "--fake-hypervisor", "--restore-from", self.store.folder, "--key-file", self.store.key]


@pytest.fixture(scope="module")
def site(module_cluster):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("CEPH_CONF", str(module_cluster.conf))
        return Site(module_cluster)


def test_templates_newer_backups_and_exports_come_back_whatever_the_administrator_is_called(site, own_cluster):
    new = own_cluster()
    ended = attempt(LOLIGO, "up", "--dir", new.dir, "--json", *site.restore_flags())
    assert ended.returncode == 1
    left_out = {entry["item"] for entry in json.loads(ended.stdout)["restore"]["not_restored"]}
    assert left_out == {f"the newest state of volume:{volume}" for volume in (site.late, site.given)}
    assert_has(site.root, 4)
    # The records give it to its former owner, who must not read what the next one wrote.
    assert_has(f"volumes/volume-{site.given}", 5)
    assert loligo("iscsi export list") == site.exports

    admin = User.administrator(new.dir)
    for byte, template in site.templates.items():
        [root] = admin.images_of(boot(admin, f"from {byte}", imageRef=template))
        assert_has(root, byte)

    for byte, source in (7, {"snapshot_id": site.snapshot}), (8, {"backup_id": site.cinder_backup}):
        made = admin.ok("POST", admin.paths["volume"], {"volume": {"size": 1} | source}, {"openstack-api-version": "volume 3.47"})
        assert_has("volumes/volume-" + admin.until("volume", made["volume"]["id"], "available")["id"], byte)


@pytest.mark.long
def test_a_named_backup_is_restored_as_of_its_time_and_what_it_lacks_fails_the_command(site, own_cluster):
    site.store.backup("forget", site.store.newest(site.templates[2]), site.store.newest(site.cinder_backup))
    new = own_cluster()
    printed = loligo_refuses(1, "incomplete", "up --dir", new.dir, "--steward", "--backup", site.records, *site.restore_flags())
    assert f"image:{site.templates[2]} is NOT restored" in printed
    assert f"server:{site.server} has the newer backup" in printed
    assert_has(site.root, 3)

    lines = wait_until("the warning", lambda: new.health_checks().get("RESTORE_INCOMPLETE"))
    assert any(site.templates[2] in line for line in lines)

    # Nothing is offered whose data is gone.
    admin = User.administrator(new.dir)
    assert admin.ok("GET", f"{IMAGES}/{site.templates[2]}")["status"] == "deactivated"
    assert admin.find("backup", site.cinder_backup)["status"] == "error"
    assert "agree" in loligo("backup check")
