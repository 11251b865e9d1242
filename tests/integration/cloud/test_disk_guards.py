"""Others use the cloud's pools, too: they reuse names, restore from the trash and roll back. No disk loses a byte.

Stock librbd plays Proxmox, the operator and the guests.
"""

import random
import struct
import threading
import uuid
from contextlib import closing, contextmanager, suppress
from datetime import timedelta
from pathlib import Path

import pytest
import rados
import rbd

from harness.cloud import IMAGES, Json
from harness.cloud_disks import Image, Site
from harness.cluster import loligo
from harness.dashboard import Client
from harness.process import kill
from harness.trash import deferred, end_deferments
from harness.volumes import cloud_past_its_timeouts, full_pool
from harness.wait import wait_for, wait_until

SERVERS = "/compute/v2.1/servers"
GIB = 1 << 30
OBJECT_BYTES = 4 << 20
# More objects than the cloud has in flight.
OFFSETS = [n * OBJECT_BYTES for n in range(12)]


def words_in(image: rbd.Image) -> set[str]:
    return {image.read(offset, 16).rstrip(b"\0").decode() for offset in OFFSETS}


class Disk(Image):
    def __init__(self, site, name=None, pool="volumes"):
        super().__init__(site, pool, name or f"vm-{random.randrange(10**9)}-disk-0")

    def create(self, word, size=GIB, **layout):
        rbd.RBD().create(self.pool, self.name, size, **layout)
        return self.write(word)

    def write(self, word):
        with self.open() as image:
            for offset in OFFSETS:
                image.write(word.encode().ljust(16, b"\0"), offset)
        return self

    def expect(self, word):
        assert self.exists(), f"{self.name} is gone"
        with self.open(read_only=True) as image:
            assert words_in(image) == {word}

    def former_words(self) -> list[str]:
        """What each of its former states has. The trash must keep them for a week."""
        words = []
        for entry in deferred(self.pool, f"{self.name}.deleted"):
            assert entry["deferment_end_time"] - entry["deletion_time"] == timedelta(days=7)
            with rbd.Image(self.pool, image_id=entry["id"], read_only=True) as image:
                words.extend(words_in(image))
        return sorted(words)

    def is_trashed(self) -> bool:
        return any(entry["name"] == f"{self.name}.deleted" for entry in rbd.RBD().trash_list(self.pool))

    def give_name_away(self):
        rbd.RBD().rename(self.pool, self.name, f"former-{self.name}")
        self.create("stranger")

    @contextmanager
    def migrated_away(self):
        """Its name leads to no image meanwhile, as it briefly does in each migration's preparation and abort."""
        rbd.RBD().migration_prepare(self.pool, self.name, self.pool, f"away-{self.name}")
        yield
        rbd.RBD().migration_abort(self.pool, f"away-{self.name}")


class SharedPools(Site):
    """What the cloud's administrator does."""

    def __init__(self, cluster):
        super().__init__(cluster, "--fake-vcpus 256 --fake-memory 256G")

    def post(self, path, body, version="volume 3.70"):
        return super().post(path, body, version)

    def act(self, volume, action, **arguments):
        self.post(f"{self.cloud.paths['volume']}/{volume}/action", {action: arguments})

    def delete(self, volume):
        self.cloud.ok("DELETE", f"{self.cloud.paths['volume']}/{volume}?cascade=true")
        self.cloud.until("volume", volume, "gone")

    def new_volume(self, word, **fields):
        volume = self.volumes.create("volume", **fields)
        return volume, Disk(self, f"volume-{volume}").write(word)

    def add_type(self, backend):
        volume_type = {"name": backend, "extra_specs": {"volume_backend_name": backend}}
        self.post(f"{self.volumes.root}/types", {"volume_type": volume_type})

    def add_fast_backend(self):
        self.add_backend("fast")
        self.add_type("fast")
        self.delete(self.volumes.create("probe", volume_type="fast"))

    def await_sweep(self):
        """Jobs that were due have begun before this volume's, and the trash has been swept since."""
        volume = self.volumes.create("probe")
        self.delete(volume)
        pool = self.pools["volumes"]
        wait_for("the trash", lambda: [entry for entry in rbd.RBD().trash_list(pool) if volume in entry["name"]], [])

    def await_job(self, kind, resource, *busy):
        """Gives `waits` once a record's job waits for a migration, or else the status at which it has ended."""

        def look():
            status, found = self.cloud.ask("GET", f"{self.cloud.paths[kind]}/{resource}")
            if status != 200 or found[kind]["status"] not in busy:
                return found[kind]["status"] if status == 200 else "gone"

            path = f"{self.volumes.root}/messages/{resource}"
            message = self.cloud.ask("GET", path, headers={"openstack-api-version": "volume 3.3"})
            return "is being migrated" in str(message) and "waits"

        return wait_until(f"the job of {resource}", look)

    def imported(self, disk):
        """The volume that remains of a guest of Proxmox with this disk."""
        server = str(uuid.uuid4())
        lines = [f"name: {server}", f"smbios1: uuid={server}", "scsihw: virtio-scsi-single", "boot: order=scsi0"]
        Path("100.conf").write_text("\n".join([*lines, f"scsi0: ceph:{disk.name},size=1G"]))
        for step in f"proxmox 100.conf --project {self.cloud.project}", f"hand-over --server {server}", "commit":
            loligo(f"import {step} --openrc", self.cluster.dir / "openrc")

        found = self.cloud.find("server", server)
        [volume] = found["os-extended-volumes:volumes_attached"]
        self.cloud.ok("DELETE", f"{self.cloud.paths['server']}/{found['id']}")
        self.cloud.until("volume", volume["id"], "available")
        self.await_sweep()
        return volume["id"]

    def begin_managing(self, disk):
        [pool] = self.cloud.ok("GET", f"{self.volumes.root}/scheduler-stats/get_pools")["pools"]
        volume = {"host": pool["name"], "ref": {"source-name": disk.name}}
        return self.post(f"{self.volumes.root}/manageable_volumes", {"volume": volume})["volume"]["id"]

    def new_flavor(self, **fields: int) -> str:
        name = str(uuid.uuid4())
        flavor = {"id": name, "name": name, "ram": 64, "vcpus": 1, "disk": 1, **fields}
        self.cloud.ok("POST", "/compute/v2.1/flavors", {"flavor": flavor})
        return name

    def new_server(self, *volumes: str) -> str:
        """It starts from the first of these volumes. Without any it has a local disk."""
        server = {"name": "server", "flavorRef": self.new_flavor(), "networks": "none"}
        if volumes:
            mappings = [{"uuid": volume, "source_type": "volume", "destination_type": "volume"} for volume in volumes]
            mappings[0]["boot_index"] = 0
            server["block_device_mapping_v2"] = mappings
            self.act(volumes[0], "os-set_bootable", bootable=True)
        else:
            server["imageRef"] = self.volumes.upload("image", b"image")
        made = self.post(SERVERS, {"server": server}, "compute 2.87")["server"]["id"]
        return self.cloud.until("server", made, "ACTIVE")["id"]

    def act_on_server(self, server: str, action: str, status: str, **arguments: str) -> Json:
        self.post(f"{SERVERS}/{server}/action", {action: arguments or None}, "compute 2.87")
        return self.cloud.until("server", server, status)

    def begin_backup(self, volume):
        return self.post(self.cloud.paths["backup"], {"backup": {"volume_id": volume}})["backup"]["id"]

    def restore(self, backup, **target):
        """The disk of the volume, if that is a new one."""
        volume = self.post(f"{self.cloud.paths['backup']}/{backup}/restore", {"restore": target})["restore"]["volume_id"]
        self.cloud.until("volume", volume, "available")
        return Disk(self, f"volume-{volume}")


@pytest.fixture(scope="module")
def site(module_cluster):
    with closing(SharedPools(module_cluster)) as site:
        yield site


@pytest.fixture
def own_site(own_cluster):
    """For a test that adds a backend, to which other tests' volumes could go."""
    with closing(SharedPools(own_cluster())) as site:
        yield site


def test_the_names_of_deleted_disks_return(site):
    foreign = Disk(site).create("old")
    again = Disk(site).create("old")
    volume, own = site.new_volume("old")
    for doomed in site.imported(foreign), site.imported(again), volume:
        site.delete(doomed)
    for disk in foreign, again, own:
        disk.create("new")
    site.imported(again)

    kill(site.cluster.pid("cloud"))
    with cloud_past_its_timeouts(site.cluster.dir):
        site.await_sweep()
    for disk in foreign, again, own:
        disk.expect("new")


def test_a_volumes_name_goes_to_another_image(site):
    disk = Disk(site).create("old")
    volume = site.imported(disk)
    disk.give_name_away()

    site.act(volume, "os-reimage", image_id=site.volumes.upload("image", b"image"))
    wait_until("the end of the reimage", lambda: site.cloud.find("volume", volume)["status"] != "downloading")
    disk.expect("stranger")
    site.volumes.await_message(volume, "another image has taken the name")

    site.delete(volume)
    disk.expect("stranger")


def test_a_deletion_spares_the_snapshots_of_others(site: SharedPools) -> None:
    volume, disk = site.new_volume("kept")
    site.volumes.copy("snapshot", volume)
    unmanaged = site.volumes.copy("snapshot", volume)
    site.post(f"{site.cloud.paths['snapshot']}/{unmanaged}/action", {"os-unmanage": {}})
    with disk.open() as image:
        image.create_snap("snap")
        image_id = image.id()

    def snapshots() -> set[str]:
        with rbd.Image(disk.pool, image_id=image_id, read_only=True) as image:
            return {snapshot["name"] for snapshot in image.list_snaps()}

    site.delete(volume)
    # The second sweep begins after the first has ended.
    site.await_sweep()
    site.await_sweep()
    assert disk.is_trashed()
    assert snapshots() == {"snap", f"snapshot-{unmanaged}"}

    with rbd.Image(disk.pool, image_id=image_id) as image:
        image.unprotect_snap(f"snapshot-{unmanaged}")
        for name in snapshots():
            image.remove_snap(name)
    site.await_sweep()
    wait_for("whether the trash has the image", disk.is_trashed, False)


def test_a_reverted_resize_rolls_back_only_the_disks_that_must_shrink(site: SharedPools) -> None:
    server = site.new_server()
    root = Disk(site, f"{server}_disk", "vms").write("first")

    site.act_on_server(server, "resize", "VERIFY_RESIZE", flavorRef=site.new_flavor(ram=128))
    root.write("second")
    site.act_on_server(server, "revertResize", "ACTIVE")
    root.expect("second")

    larger = site.new_flavor(disk=2, **{"OS-FLV-EXT-DATA:ephemeral": 1})
    site.act_on_server(server, "resize", "VERIFY_RESIZE", flavorRef=larger)
    root.write("third")
    added = Disk(site, f"{server}_disk.local", "vms").write("third")
    site.act_on_server(server, "revertResize", "ACTIVE")
    root.expect("second")
    assert (root.size(), root.snapshots(), added.exists()) == (GIB, {}, False)
    assert (root.former_words(), added.former_words()) == (["third"], ["third"])


def test_what_a_volume_loses_to_an_overwrite_waits_in_the_trash(site: SharedPools) -> None:
    volume, disk = site.new_volume("saved")
    snapshot = site.volumes.copy("snapshot", volume)
    backup = site.volumes.copy("backup", volume)

    disk.write("before revert")
    site.act(volume, "revert", snapshot_id=snapshot)
    site.cloud.until("volume", volume, "available")
    disk.write("before restore")
    site.restore(backup, volume_id=volume)
    disk.write("before reimage")
    site.act(volume, "os-reimage", image_id=site.volumes.upload("image", b"image"))
    site.cloud.until("volume", volume, "available")

    site.delete(volume)
    site.await_sweep()
    assert disk.former_words() == ["before reimage", "before restore", "before revert"]

    end_deferments(disk.pool)
    site.await_sweep()
    wait_for("whether the trash has any of its images", disk.is_trashed, False)


@pytest.mark.long
def test_the_trash_bounds_the_former_states(site: SharedPools) -> None:
    def revert_after(volume: str, disk: Disk, words: str) -> None:
        snapshot = site.volumes.copy("snapshot", volume)
        for word in words:
            disk.write(word)
            site.act(volume, "revert", snapshot_id=snapshot)
            site.cloud.until("volume", volume, "available")

    volume, disk = site.new_volume("saved")
    revert_after(volume, disk, "abcde")
    site.await_sweep()
    wait_for("the number of former states", lambda: len(deferred(disk.pool, disk.name)), 3)
    assert disk.former_words() == ["a", "d", "e"]

    deleted_volume, deleted = site.new_volume("saved")
    revert_after(deleted_volume, deleted, "a")
    site.delete(deleted_volume)

    site.cluster.ceph("osd set-nearfull-ratio 0.0001")
    try:
        wait_until("the pools to be near full", lambda: "POOL_NEARFULL" in site.cluster.health_checks())
        site.await_sweep()
        wait_for("whether the trash has the deleted disk", deleted.is_trashed, False)
    finally:
        site.cluster.ceph("osd set-nearfull-ratio 0.85")
        wait_until("the pools to have room", lambda: "POOL_NEARFULL" not in site.cluster.health_checks())
    assert disk.former_words() == ["a", "d", "e"]


def test_a_managed_image_keeps_its_name_and_the_tag_of_another_cloud(site: SharedPools) -> None:
    disk = Disk(site).create("mirrored")
    with disk.open() as image:
        image.metadata_set("loligo.volume_id", "of the first site")

    volume = site.begin_managing(disk)
    site.cloud.until("volume", volume, "available")
    disk.expect("mirrored")
    with disk.open(read_only=True) as image:
        assert image.metadata_get("loligo.volume_id") == "of the first site"

    site.delete(volume)
    assert not disk.exists()


def test_a_server_starts_only_on_its_own_disks(site: SharedPools) -> None:
    disk = Disk(site).create("own")
    server = site.new_server(site.imported(disk))
    site.act_on_server(server, "os-stop", "SHUTOFF")

    def fault_of_start() -> str:
        site.post(f"{SERVERS}/{server}/action", {"os-start": None}, "compute 2.87")
        wait_for("the server's task", lambda: site.cloud.find("server", server)["OS-EXT-STS:task_state"], None)
        fault = site.cloud.find("server", server).get("fault", {}).get("message", "")
        site.post(f"{SERVERS}/{server}/action", {"os-stop": None}, "compute 2.87")
        wait_for("the server's status", lambda: site.cloud.find("server", server)["status"], "SHUTOFF")
        return fault

    disk.give_name_away()
    assert "another image has taken the name" in fault_of_start()
    rbd.RBD().remove(disk.pool, disk.name)
    assert f"image {disk.name} is not there" in fault_of_start()
    rbd.RBD().rename(disk.pool, f"former-{disk.name}", disk.name)
    site.act_on_server(server, "os-start", "ACTIVE")


def test_an_image_of_volumes_keeps_its_snapshots_until_it_is_deleted(site: SharedPools) -> None:
    volumes, disks = zip(*(site.new_volume("saved") for _ in range(2)), strict=True)
    server = site.new_server(*volumes)
    image = site.post(f"{SERVERS}/{server}/action", {"createImage": {"name": server}}, "compute 2.87")["image_id"]
    site.cloud.until("image", image, "active")

    update = {"volumeAttachment": {"volumeId": volumes[0], "delete_on_termination": True}}
    attachment = f"{SERVERS}/{server}/os-volume_attachments/{volumes[0]}"
    site.cloud.ok("PUT", attachment, update, {"openstack-api-version": "compute 2.87"})
    browser = Client(site.cloud.address, site.cloud.openrc["OS_USERNAME"], site.cloud.openrc["OS_PASSWORD"])

    def deletion_page() -> str:
        return browser.ask(f"/dashboard/servers/delete?id={server}")[1]

    assert "stays, because it has snapshots" in deletion_page()
    for disk in disks:
        [snapshot] = disk.snapshots()
        status, answer = site.cloud.ask("DELETE", f"{site.cloud.paths['snapshot']}/{snapshot.removeprefix('snapshot-')}")
        assert (status, image in str(answer)) == (400, True)

    site.cloud.ok("DELETE", f"{IMAGES}/{image}")
    wait_for("the snapshots", lambda: [disk.snapshots() for disk in disks], [{}, {}])
    assert "Its volume volume is deleted." in deletion_page()


@pytest.mark.long
def test_a_name_returns_before_its_deletion_is_recorded(site):
    disk = Disk(site).create("old")
    volume = site.imported(disk)
    path = f"{site.cloud.paths['volume']}/{volume}"
    with site.killed_when(lambda: site.cloud.ok("DELETE", path), "its name is free", lambda: not disk.exists()):
        disk.create("new")

    site.cloud.until("volume", volume, "gone")
    disk.expect("new")


@pytest.mark.long
def test_an_imported_volume_keeps_its_identity_and_its_neighbours(site):
    disk = Disk(site).create("saved")
    neighbour = Disk(site, f"{disk.name}.new").create("neighbour")
    volume = site.imported(disk)
    backup = site.volumes.copy("backup", volume)

    disk.write("damaged")
    site.restore(backup, volume_id=volume)
    disk.expect("saved")

    rbd.RBD().rename(disk.pool, disk.name, f"lost-{disk.name}")
    site.restore(backup, volume_id=volume)
    disk.expect("saved")

    site.delete(volume)
    assert not disk.exists()
    neighbour.expect("neighbour")


@pytest.mark.long
def test_a_name_goes_to_another_image_while_it_is_managed(site):
    # The job takes many steps to grow it to a GiB.
    disk = Disk(site).create("old", size=GIB // 16)
    accepted = []
    request = threading.Thread(target=lambda: accepted.append(site.begin_managing(disk)))
    with site.killed_when(request.start, "the request is accepted", lambda: accepted):
        disk.give_name_away()

    site.volumes.await_message(accepted[0], "another image has taken the name")
    site.delete(accepted[0])
    disk.expect("stranger")


@pytest.mark.long
def test_an_image_cannot_take_the_name_of_a_file(site):
    file = Disk(site, str(uuid.uuid4()), "images").create("stranger")
    assert site.cloud.ask("POST", IMAGES, {"id": file.name})[0] == 409
    assert site.cloud.ask("POST", IMAGES, {"id": str(uuid.uuid4())})[0] == 201


@pytest.mark.long
def test_a_volume_with_a_journal_is_free_after_its_revert(site):
    volume, disk = site.new_volume("kept")
    snapshot = site.volumes.copy("snapshot", volume)
    with disk.open() as image:
        image.update_features(rbd.RBD_FEATURE_JOURNALING, True)

    site.act(volume, "revert", snapshot_id=snapshot)
    site.act(volume, "os-reset_status", status="available")

    path = f"{site.cloud.paths['volume']}/{volume}/action"
    wait_for("the answer to a reservation", lambda: site.cloud.ask("POST", path, {"os-reserve": {}})[0], 202)
    disk.expect("kept")


@pytest.mark.long
@pytest.mark.parametrize("job", ["revert", "restore"])
def test_an_overwrite_waits_for_a_name_that_a_migration_has_taken(site, job):
    volume, disk = site.new_volume("saved")
    snapshot = site.volumes.copy("snapshot", volume)
    backup = site.volumes.copy("backup", volume)
    disk.write("damaged")

    with disk.migrated_away():
        if job == "revert":
            site.act(volume, "revert", snapshot_id=snapshot)
        else:
            site.post(f"{site.cloud.paths['backup']}/{backup}/restore", {"restore": {"volume_id": volume}})
        assert site.await_job("volume", volume, "reverting", "restoring-backup") == "waits"

    site.cloud.until("volume", volume, "available")
    disk.expect("saved")
    assert f"snapshot-{snapshot}" in disk.snapshots()


@pytest.mark.long
def test_a_deletion_waits_for_a_name_that_a_migration_has_taken(site):
    volume, disk = site.new_volume("doomed")
    snapshot = site.volumes.copy("snapshot", volume)

    for kind, doomed in ("snapshot", snapshot), ("volume", volume):
        with disk.migrated_away():
            site.cloud.ok("DELETE", f"{site.cloud.paths[kind]}/{doomed}")
            assert site.await_job(kind, doomed, "deleting") == "waits"

        site.cloud.until(kind, doomed, "gone")
        assert kind == "volume" or disk.snapshots() == {}
    assert not disk.exists()


@pytest.mark.long
def test_the_snapshot_of_a_broken_copy_goes_with_its_image(site):
    volume, disk = site.new_volume("copied")
    action = {"os-volume_upload_image": {"image_name": volume}}

    # The image has no room, so its copy never ends well.
    site.volumes.upload("filler", b"filler")
    failures = site.cluster.log("cloud").count("reached its quota")
    with full_pool(site.cluster.dir, "images"):
        begun = site.post(f"{site.cloud.paths['volume']}/{volume}/action", action)
        image = begun["os-volume_upload_image"]["image_id"]
        wait_until("a failed copy", lambda: site.cluster.log("cloud").count("reached its quota") > failures)

        # As a copy leaves it whose process is killed.
        with disk.open() as opened, suppress(rbd.ImageExists):
            opened.create_snap(f"image-of-{image}")
        site.cloud.ok("DELETE", f"{IMAGES}/{image}")

    wait_for("the snapshot to go", disk.snapshots, {})


@pytest.mark.long
def test_an_image_that_leaves_the_trash_keeps_its_snapshots(site):
    volume, disk = site.new_volume("kept")
    snapshot = site.volumes.copy("snapshot", volume)
    with disk.open() as image:
        image_id = image.id()
        site.delete(volume)
        # The first step of `rbd trash restore`: from the state `normal` to `restoring`.
        request = struct.pack("<I", len(image_id)) + image_id.encode() + bytes([3, 0])
        disk.pool.execute("rbd_trash", "rbd", "trash_state_set", request)

    # The second sweep begins after the first has ended.
    site.await_sweep()
    site.await_sweep()
    rbd.RBD().trash_restore(disk.pool, image_id, disk.name)
    assert list(disk.snapshots()) == [f"snapshot-{snapshot}"]


@pytest.mark.long
def test_an_incremental_backup_follows_a_rollback_by_librbd(site):
    volume, disk = site.new_volume("early")
    site.volumes.copy("snapshot", volume)
    snapshot = site.volumes.copy("snapshot", volume)
    disk.write("late")
    site.volumes.copy("backup", volume)

    with disk.open() as image:
        image.rollback_to_snap(f"snapshot-{snapshot}")
    site.restore(site.volumes.copy("backup", volume, incremental=True)).expect("early")


@pytest.mark.long
def test_backups_of_a_volume_and_of_its_snapshots_follow_each_other(site):
    volume, disk = site.new_volume("first")
    first = site.volumes.copy("snapshot", volume)
    disk.write("second")
    second = site.volumes.copy("snapshot", volume)
    disk.write("third")

    backups = {"first": site.volumes.copy("backup", volume, snapshot_id=first)}
    backups["third"] = site.volumes.copy("backup", volume, incremental=True)
    # Its parent is not the newest backup, whose bytes are in the image now.
    backups["second"] = site.volumes.copy("backup", volume, snapshot_id=second, incremental=True)
    disk.write("fourth")
    backups["fourth"] = site.volumes.copy("backup", volume, incremental=True)

    for word, backup in backups.items():
        site.restore(backup).expect(word)


@pytest.mark.long
def test_a_backup_that_begins_again_keeps_nothing_of_its_first_attempt(site):
    volume, disk = site.new_volume("first")
    pool = site.pools["backups"]

    def has_data():
        for base in rbd.RBD().list2(pool):
            with suppress(rados.ObjectNotFound):
                if volume in base["name"] and pool.stat(f"rbd_data.{base['id']}.{0:016x}"):
                    return True
        return False

    with site.killed_when(lambda: site.begin_backup(volume), "the copy has begun", has_data) as backup, disk.open() as image:
        [mark] = disk.snapshots()
        image.remove_snap(mark)
        image.discard(0, GIB)
    site.cloud.until("backup", backup, "available")
    site.restore(backup).expect("")


@pytest.mark.long
def test_a_backup_does_not_read_a_half_made_snapshot(site):
    volume, disk = site.new_volume("saved")
    with site.killed_when(lambda: site.begin_backup(volume), "its snapshot is listed", disk.snapshots) as backup:
        [half_made] = disk.snapshots().values()
    site.cloud.until("backup", backup, "available")

    [read] = disk.snapshots().values()
    assert read != half_made
    site.restore(backup).expect("saved")


@pytest.mark.long
def test_snapshots_without_object_maps_give_their_bytes(site):
    """A creation that was interrupted leaves them so."""
    volume, disk = site.new_volume("saved")
    snapshot = site.volumes.copy("snapshot", volume)
    backup = site.volumes.copy("backup", volume)
    for owner in disk, Disk(site, f"{disk.name}.backup.{backup}", "backups"):
        with owner.open(read_only=True) as image:
            for snap_id in owner.snapshots().values():
                owner.pool.remove_object(f"rbd_object_map.{image.id()}.{snap_id:016x}")

    site.restore(backup).expect("saved")
    with disk.open() as image:
        image.discard(0, GIB)
    site.act(volume, "revert", snapshot_id=snapshot)
    site.cloud.until("volume", volume, "available")
    disk.expect("saved")


@pytest.mark.long
def test_a_striped_image_is_cloned_and_saved(site):
    disk = Disk(site).create("striped", order=23, stripe_unit=65536, stripe_count=3)
    volume = site.begin_managing(disk)
    site.cloud.until("volume", volume, "available")
    clone = site.volumes.create("clone", source_volid=volume, size=2)
    Disk(site, f"volume-{clone}").expect("striped")

    site.volumes.copy("backup", volume)
    disk.write("changed")
    site.restore(site.volumes.copy("backup", volume, incremental=True)).expect("changed")


@pytest.mark.long
def test_a_restore_clears_the_rest_of_a_larger_volume(site):
    backup = site.volumes.copy("backup", site.new_volume("saved")[0])
    volume, disk = site.new_volume("old", size=2)
    with disk.open() as image:
        image.write(b"rest", GIB)
    site.volumes.copy("snapshot", volume)

    site.restore(backup, volume_id=volume)
    disk.expect("saved")
    assert disk.size() == 2 * GIB
    assert disk.read(GIB, 4) == bytes(4)


@pytest.mark.long
def test_a_name_returns_before_its_move_is_recorded(own_site):
    disk = Disk(own_site).create("old")
    volume = own_site.imported(disk)
    own_site.add_fast_backend()

    def retype():
        own_site.act(volume, "os-retype", new_type="fast", migration_policy="on-demand")

    with own_site.killed_when(retype, "its name is free", lambda: not disk.exists()):
        disk.create("new")
    own_site.await_sweep()
    disk.expect("new")


@pytest.mark.long
def test_a_volume_that_is_mirrored_by_its_journal_does_not_move(own_site):
    own_site.add_type("ceph")
    volume, disk = own_site.new_volume("kept", volume_type="ceph")
    rbd.RBD().mirror_mode_set(disk.pool, rbd.RBD_MIRROR_MODE_IMAGE)
    with disk.open() as image:
        image.update_features(rbd.RBD_FEATURE_JOURNALING, True)
        image.mirror_image_enable(rbd.RBD_MIRROR_IMAGE_MODE_JOURNAL)

    own_site.add_fast_backend()
    own_site.act(volume, "os-retype", new_type="fast", migration_policy="on-demand")
    own_site.volumes.await_message(volume, "is mirrored")
    disk.expect("kept")


@pytest.mark.long
def test_a_deleted_parent_goes_with_its_last_clone_or_when_that_is_flattened(site):
    def is_trashed(volume):
        return any(volume in entry["name"] for entry in rbd.RBD().trash_list(site.pools["volumes"]))

    parents = [site.new_volume("shared")[0] for _ in range(2)]
    deleted, flattened = (site.volumes.create("clone", source_volid=parent) for parent in parents)
    for parent in parents:
        site.delete(parent)
    site.await_sweep()
    assert [is_trashed(parent) for parent in parents] == [True, True]

    site.delete(deleted)
    wait_until("the first parent to go", lambda: not is_trashed(parents[0]))

    survivor = Disk(site, f"volume-{flattened}")
    with survivor.open() as image:
        image.flatten()
    site.await_sweep()
    wait_until("the second parent to go", lambda: not is_trashed(parents[1]))
    survivor.expect("shared")
