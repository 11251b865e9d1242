"""usage: disk_guards.py FOLDER WORK [CASE...]. See disk_guards.sh.

Stock librbd plays Proxmox, the operator and the guests.
"""

import atexit
import os
import random
import struct
import sys
import time
import uuid
from contextlib import contextmanager, suppress
from functools import cache
from pathlib import Path

import rados
import rbd
from lockstep import Lockstep, kill, pid_of
from o_http import IMAGES, Cloud, same, wait
from storage import LOLIGO, Cluster, Volumes, cloud_past_its_timeouts, full_pool, run

FOLDER = Path(sys.argv[1])
WORK = Path(sys.argv[2])
GIB = 1 << 30
OBJECT_BYTES = 4 << 20
# More objects than the cloud has in flight.
OFFSETS = [n * OBJECT_BYTES for n in range(12)]

cloud = Cloud(FOLDER)
volumes = Volumes(cloud)
cluster = rados.Rados(conffile=str(FOLDER / "ceph.conf"))
cluster.connect()
atexit.register(cluster.shutdown)
pools = {name: cluster.open_ioctx(name) for name in ("volumes", "images", "backups")}


class Disk:
    def __init__(self, name=None, pool="volumes"):
        self.name = name or f"vm-{random.randrange(10**9)}-disk-0"
        self.pool = pools[pool]

    def open(self, **how):
        return rbd.Image(self.pool, self.name, **how)

    def create(self, word, **layout):
        rbd.RBD().create(self.pool, self.name, GIB, **layout)
        return self.write(word)

    def write(self, word):
        with self.open() as image:
            for offset in OFFSETS:
                image.write(word.encode().ljust(16, b"\0"), offset)
        return self

    def exists(self):
        return self.name in rbd.RBD().list(self.pool)

    def expect(self, word, **how):
        assert self.exists(), f"FAILED: {self.name} is gone"
        with self.open(read_only=True, **how) as image:
            same({image.read(offset, 16).rstrip(b"\0").decode() for offset in OFFSETS}, {word})

    def snapshots(self):
        with self.open(read_only=True) as image:
            return {found["name"]: found["id"] for found in image.list_snaps()}

    def give_name_away(self):
        rbd.RBD().rename(self.pool, self.name, f"former-{self.name}")
        self.create("stranger")


def post(path, body):
    status, answer = cloud.ask("POST", path, body, {"openstack-api-version": "volume 3.70"})
    assert status < 300, f"FAILED: POST {path}: {status} {answer}"
    return answer


def act(volume, action, **arguments):
    post(f"{cloud.paths['volume']}/{volume}/action", {action: arguments})


def delete(volume):
    cloud.ok("DELETE", f"{cloud.paths['volume']}/{volume}?cascade=true")
    cloud.until("volume", volume, "gone")


def new_volume(word, **fields):
    volume = volumes.create("volume", **fields)
    return volume, Disk(f"volume-{volume}").write(word)


def await_sweep():
    """Jobs that were due have begun before this volume's, and the trash has been swept since."""
    volume = volumes.create("probe")
    delete(volume)
    wait("the trash", lambda: [entry for entry in rbd.RBD().trash_list(pools["volumes"]) if volume in entry["name"]], [])


def imported(disk):
    """The volume that remains of a guest of Proxmox with this disk."""
    server = str(uuid.uuid4())
    config = WORK / "100.conf"
    lines = [f"name: {server}", f"smbios1: uuid={server}", "scsihw: virtio-scsi-single", "boot: order=scsi0"]
    config.write_text("\n".join([*lines, f"scsi0: ceph:{disk.name},size=1G"]))

    for words in ["proxmox", str(config), "--project", cloud.project], ["hand-over", "--server", server], ["commit"]:
        run(LOLIGO, "import", *words, "--openrc", str(FOLDER / "openrc"))

    found = cloud.find("server", server)
    [volume] = found["os-extended-volumes:volumes_attached"]
    cloud.ok("DELETE", f"{cloud.paths['server']}/{found['id']}")
    cloud.until("volume", volume["id"], "available")
    await_sweep()
    return volume["id"]


def begin_managing(disk):
    [pool, *_] = sorted(pool["name"] for pool in cloud.ok("GET", f"{volumes.root}/scheduler-stats/get_pools")["pools"])
    return post(f"{volumes.root}/manageable_volumes", {"volume": {"host": pool, "ref": {"source-name": disk.name}}})["volume"][
        "id"
    ]


def restored(backup):
    volume = post(f"{cloud.paths['backup']}/{backup}/restore", {"restore": {}})["restore"]["volume_id"]
    cloud.until("volume", volume, "available")
    return Disk(f"volume-{volume}")


@contextmanager
def killed_when(begin, what, is_reached):
    """The cloud is killed at a point of some work, and starts again after `with`. Gives what `begin` returns."""
    with Lockstep(pid_of(FOLDER, "osd.0"), pid_of(FOLDER, "cloud")) as steps:
        with steps.turn():
            begun = begin()
        steps.until(what, is_reached)
        kill(steps.client)
    yield begun
    run(LOLIGO, "up", "--dir", str(FOLDER))


def names_of_deleted_disks_return():
    foreign = Disk().create("old")
    again = Disk().create("old")
    volume, own = new_volume("old")
    for doomed in imported(foreign), imported(again), volume:
        delete(doomed)
    for disk in foreign, again, own:
        disk.create("new")
    imported(again)

    kill(pid_of(FOLDER, "cloud"))
    with cloud_past_its_timeouts(FOLDER):
        await_sweep()
    for disk in foreign, again, own:
        disk.expect("new")


def a_name_returns_before_its_deletion_is_recorded():
    disk = Disk().create("old")
    volume = imported(disk)
    with killed_when(
        lambda: cloud.ok("DELETE", f"{cloud.paths['volume']}/{volume}"), "its name is free", lambda: not disk.exists()
    ):
        disk.create("new")
    cloud.until("volume", volume, "gone")
    disk.expect("new")


@cache
def add_fast_backend():
    ceph = Cluster(str(FOLDER / "ceph.conf")).ceph
    ceph("osd", "pool", "create", "fast", "4")
    (WORK / "keyring").write_text(
        ceph("auth", "get-or-create", "client.fast", "mon", "profile rbd", "osd", "profile rbd pool=fast")
    )

    backend = [LOLIGO, "cloud", "backend", "--dir", str(FOLDER / "cloud")]
    run(*backend, "add", "fast", "--pool", "fast", "--user", "fast", "--keyring", str(WORK / "keyring"))
    post(f"{volumes.root}/types", {"volume_type": {"name": "fast", "extra_specs": {"volume_backend_name": "fast"}}})
    delete(volumes.create("probe", volume_type="fast"))


def a_volume_that_is_mirrored_by_its_journal_does_not_move():
    post(f"{volumes.root}/types", {"volume_type": {"name": "home", "extra_specs": {"volume_backend_name": "ceph"}}})
    volume, disk = new_volume("kept", volume_type="home")
    rbd.RBD().mirror_mode_set(disk.pool, rbd.RBD_MIRROR_MODE_IMAGE)
    with disk.open() as image:
        image.update_features(rbd.RBD_FEATURE_JOURNALING, True)
        image.mirror_image_enable(rbd.RBD_MIRROR_IMAGE_MODE_JOURNAL)

    add_fast_backend()
    act(volume, "os-retype", new_type="fast", migration_policy="on-demand")
    volumes.await_message(volume, "is mirrored")
    disk.expect("kept")


def a_name_returns_before_its_move_is_recorded():
    disk = Disk().create("old")
    volume = imported(disk)
    add_fast_backend()

    def retype():
        act(volume, "os-retype", new_type="fast", migration_policy="on-demand")

    with killed_when(retype, "its name is free", lambda: not disk.exists()):
        disk.create("new")
    await_sweep()
    disk.expect("new")


def a_volumes_name_goes_to_another_image():
    disk = Disk().create("old")
    volume = imported(disk)
    disk.give_name_away()

    act(volume, "os-reimage", image_id=volumes.upload("image", b"image"))
    wait("the reimage", lambda: cloud.find("volume", volume)["status"] == "downloading", False)
    disk.expect("stranger")
    volumes.await_message(volume, "another image has taken the name")

    delete(volume)
    disk.expect("stranger")


def an_imported_volume_keeps_its_identity_and_its_neighbours():
    disk = Disk().create("saved")
    neighbour = Disk(f"{disk.name}.new").create("neighbour")
    volume = imported(disk)
    backup = volumes.copy("backup", volume)

    for damage in lambda: disk.write("damaged"), lambda: rbd.RBD().rename(disk.pool, disk.name, f"lost-{disk.name}"):
        damage()
        post(f"{cloud.paths['backup']}/{backup}/restore", {"restore": {"volume_id": volume}})
        cloud.until("volume", volume, "available")
        disk.expect("saved")

    delete(volume)
    assert not disk.exists()
    neighbour.expect("neighbour")


def a_name_goes_to_another_image_while_it_is_managed():
    disk = Disk().create("old")
    with full_pool(FOLDER, "volumes"):
        volume = begin_managing(disk)
        volumes.await_message(volume, "quota")
        kill(pid_of(FOLDER, "cloud"))
    disk.give_name_away()
    run(LOLIGO, "up", "--dir", str(FOLDER))

    wait("the volume's task", lambda: cloud.find("volume", volume)["status"] == "creating", False)
    disk.expect("stranger")


def an_image_cannot_take_the_name_of_a_file():
    file = Disk(str(uuid.uuid4()), "images").create("stranger")
    same(cloud.ask("POST", IMAGES, {"id": file.name})[0], 409)
    same(cloud.ask("POST", IMAGES, {"id": str(uuid.uuid4())})[0], 201)


def an_image_that_leaves_the_trash_keeps_its_snapshots():
    volume, disk = new_volume("kept")
    snapshot = volumes.copy("snapshot", volume)
    with disk.open() as image:
        image_id = image.id()
        delete(volume)
        # The first step of `rbd trash restore`: from the state `normal` to `restoring`.
        disk.pool.execute(
            "rbd_trash", "rbd", "trash_state_set", struct.pack("<I", len(image_id)) + image_id.encode() + bytes([3, 0])
        )

    # The second sweep begins after the first has ended.
    await_sweep()
    await_sweep()
    rbd.RBD().trash_restore(disk.pool, image_id, disk.name)
    same(list(disk.snapshots()), [f"snapshot-{snapshot}"])


def an_incremental_backup_follows_a_rollback_by_librbd():
    volume, disk = new_volume("early")
    volumes.copy("snapshot", volume)
    snapshot = volumes.copy("snapshot", volume)
    disk.write("late")
    volumes.copy("backup", volume)

    with disk.open() as image:
        image.rollback_to_snap(f"snapshot-{snapshot}")
    restored(volumes.copy("backup", volume, incremental=True)).expect("early")


def begin_backup(volume):
    return post(cloud.paths["backup"], {"backup": {"volume_id": volume}})["backup"]["id"]


def a_backup_that_begins_again_keeps_nothing_of_its_first_attempt():
    volume, disk = new_volume("first")

    def has_data():
        for base in rbd.RBD().list2(pools["backups"]):
            with suppress(rados.ObjectNotFound):
                if volume in base["name"] and pools["backups"].stat(f"rbd_data.{base['id']}.{0:016x}"):
                    return True
        return False

    with killed_when(lambda: begin_backup(volume), "the copy has begun", has_data) as backup, disk.open() as image:
        [mark] = disk.snapshots()
        image.remove_snap(mark)
        image.discard(0, GIB)
    cloud.until("backup", backup, "available")
    restored(backup).expect("")


def a_backup_does_not_read_a_half_made_snapshot():
    volume, disk = new_volume("saved")
    with killed_when(lambda: begin_backup(volume), "its snapshot is listed", disk.snapshots) as backup:
        [half_made] = disk.snapshots().values()
    cloud.until("backup", backup, "available")

    [read] = disk.snapshots().values()
    assert read != half_made, "FAILED: the backup has kept the half made snapshot"
    restored(backup).expect("saved")


def snapshots_without_object_maps_give_their_bytes():
    """A creation that was interrupted leaves them so."""
    volume, disk = new_volume("saved")
    snapshot = volumes.copy("snapshot", volume)
    backup = volumes.copy("backup", volume)
    for owner in disk, Disk(f"{disk.name}.backup.{backup}", "backups"):
        with owner.open(read_only=True) as image:
            for snap_id in owner.snapshots().values():
                owner.pool.remove_object(f"rbd_object_map.{image.id()}.{snap_id:016x}")

    restored(backup).expect("saved")
    with disk.open() as image:
        image.discard(0, GIB)
    act(volume, "revert", snapshot_id=snapshot)
    cloud.until("volume", volume, "available")
    disk.expect("saved")


def a_striped_image_is_cloned_and_saved():
    volume = begin_managing(Disk().create("striped", order=23, stripe_unit=65536, stripe_count=3))
    cloud.until("volume", volume, "available")
    Disk(f"volume-{volumes.create('clone', source_volid=volume, size=2)}").expect("striped")

    volumes.copy("backup", volume)
    Disk(f"volume-{volume}").write("changed")
    restored(volumes.copy("backup", volume, incremental=True)).expect("changed")


def a_volume_with_a_journal_is_free_after_its_revert():
    volume, disk = new_volume("kept")
    snapshot = volumes.copy("snapshot", volume)
    with disk.open() as image:
        image.update_features(rbd.RBD_FEATURE_JOURNALING, True)

    act(volume, "revert", snapshot_id=snapshot)
    act(volume, "os-reset_status", status="available")

    path = f"{cloud.paths['volume']}/{volume}/action"
    wait("the answer to a reservation", lambda: cloud.ask("POST", path, {"os-reserve": {}})[0], 202)
    disk.expect("kept")


def a_restore_clears_the_rest_of_a_larger_volume():
    backup = volumes.copy("backup", new_volume("saved")[0])
    volume, disk = new_volume("old", size=2)
    with disk.open() as image:
        image.write(b"rest", GIB)
    volumes.copy("snapshot", volume)

    post(f"{cloud.paths['backup']}/{backup}/restore", {"restore": {"volume_id": volume}})
    cloud.until("volume", volume, "available")
    disk.expect("saved")
    with disk.open(read_only=True) as image:
        same(image.size(), 2 * GIB)
        same(image.read(GIB, 4), bytes(4))


SHORT = [names_of_deleted_disks_return, a_volumes_name_goes_to_another_image]
LONG = [
    a_name_returns_before_its_deletion_is_recorded,
    an_imported_volume_keeps_its_identity_and_its_neighbours,
    a_name_goes_to_another_image_while_it_is_managed,
    an_image_cannot_take_the_name_of_a_file,
    a_volume_with_a_journal_is_free_after_its_revert,
    an_image_that_leaves_the_trash_keeps_its_snapshots,
    an_incremental_backup_follows_a_rollback_by_librbd,
    a_backup_that_begins_again_keeps_nothing_of_its_first_attempt,
    a_backup_does_not_read_a_half_made_snapshot,
    snapshots_without_object_maps_give_their_bytes,
    a_striped_image_is_cloned_and_saved,
    a_restore_clears_the_rest_of_a_larger_volume,
    # These come last, since new volumes may go to their backend.
    a_name_returns_before_its_move_is_recorded,
    a_volume_that_is_mirrored_by_its_journal_does_not_move,
]
CASES = {case.__name__: case for case in SHORT + LONG}

cloud.ok("PUT", f"{volumes.root}/os-quota-sets/{cloud.project}", {"quota_set": {"backups": -1, "snapshots": -1}})
began = time.monotonic()
for chosen in sys.argv[3:] or (CASES if os.environ.get("LOLIGO_LONG") else [case.__name__ for case in SHORT]):
    print(f"-- {time.monotonic() - began:.0f} s: {chosen.replace('_', ' ')}", flush=True)
    CASES[chosen]()
