"""usage: interruptions.py FOLDER WORK [CASE...]. See interruptions.sh.

The cloud works in lockstep with its OSD. After each step the disk must be whole, as a kill would leave it.
"""

import atexit
import os
import sys
import time
from contextlib import contextmanager, suppress
from pathlib import Path

import rados
import rbd
from o_http import IMAGES, Cloud, same, wait
from storage import LOLIGO, has, run

from harness.lockstep import Lockstep, pid_of
from harness.process import kill
from harness.trash import deferred
from harness.volumes import Volumes, cloud_past_its_timeouts, decrypt, full_pool

FOLDER = Path(sys.argv[1])
WORK = Path(sys.argv[2])
SERVERS = "/compute/v2.1/servers"
MIB = 1 << 20
OBJECT_BYTES = 4 * MIB
LUKS_HEADER_BYTES = 4 * MIB
# Each of so many objects begins with a MiB of data. That is more than the cloud has in flight.
OBJECTS = 12
LAST_OBJECT = (1 << 30) - OBJECT_BYTES

cloud = Cloud(FOLDER)
volumes = Volumes(cloud)
cluster = rados.Rados(conffile=str(FOLDER / "ceph.conf"))
cluster.connect()
atexit.register(cluster.shutdown)
pools = {name: cluster.open_ioctx(name) for name in ("volumes", "vms", "images", "backups")}


def random_content():
    return b"".join(os.urandom(MIB).ljust(OBJECT_BYTES, b"\0") for _ in range(OBJECTS))


def marks_of(content):
    return [content[n * OBJECT_BYTES :][:16] for n in range(OBJECTS)]


OLD = random_content()
NEW = random_content()
OLD_MARKS = marks_of(OLD)
NEW_MARKS = marks_of(NEW)


class Disk:
    def __init__(self, pool, name):
        self.pool = pools[pool]
        self.name = name

    def write(self, content):
        with rbd.Image(self.pool, self.name) as image:
            for offset in range(0, len(content), OBJECT_BYTES):
                image.write(content[offset : offset + MIB], offset)
        same(self.marks(self.opens()), marks_of(content))

    def has(self, content, snapshot=None):
        with rbd.Image(self.pool, self.name, snapshot=snapshot, read_only=True) as image:
            return image.read(0, len(content)) == content

    def snapshots(self):
        with rbd.Image(self.pool, self.name, read_only=True) as image:
            return [snapshot["name"] for snapshot in image.list_snaps() if "trash" not in snapshot]

    def opens(self):
        """The id of the image that the name opens."""
        with suppress(rados.ObjectNotFound):
            return self.pool.read(f"rbd_id.{self.name}")[4:].decode()

    def marks(self, image_id):
        """How each object begins. This is much quicker than to open the image."""

        def mark(n):
            with suppress(rados.ObjectNotFound):
                return self.pool.read(f"rbd_data.{image_id}.{n:016x}", 16)

        return [mark(n) for n in range(OBJECTS)]

    def listed(self):
        """The ids of the disk and of its staging images in the pool's directory, by their names."""
        return {image["name"]: image["id"] for image in rbd.RBD().list2(self.pool) if image["name"].startswith(self.name)}

    def trashed(self):
        return [entry["id"] for entry in rbd.RBD().trash_list(self.pool) if entry["name"].startswith(self.name)]

    def check_whole(self):
        marks = self.marks(self.opens())
        assert marks in (OLD_MARKS, NEW_MARKS), f"FAILED: {self.name} is neither the old disk nor the new: {marks}"

    def is_half_written(self):
        """True if the disk or its staging image has some of the new content, and not all."""
        for image_id in self.listed().values():
            is_new = [seen == new for seen, new in zip(self.marks(image_id), NEW_MARKS, strict=True)]
            if any(is_new) and not all(is_new):
                return True
        return False

    def swap_step(self, former):
        """How many of the five steps of a swap are done."""
        listed = self.listed()
        if self.opens() == former:
            others = [(name, image_id) for name, image_id in listed.items() if name != self.name]
            return int(any(self.marks(image_id) == NEW_MARKS and not self.has_name(name) for name, image_id in others))
        if listed.get(self.name) == former:
            return 3 if former in self.trashed() else 2
        return 5 if self.name in listed else 4

    def has_name(self, name):
        with suppress(rados.ObjectNotFound):
            return bool(self.pool.stat(f"rbd_id.{name}"))

    def remove(self):
        """Removes the image behind the cloud's back."""
        with rbd.Image(self.pool, self.name) as image:
            for snapshot in list(image.list_snaps()):
                if image.is_protected_snap(snapshot["name"]):
                    image.unprotect_snap(snapshot["name"])
                image.remove_snap(snapshot["name"])
        rbd.RBD().remove(self.pool, self.name)

    @contextmanager
    def hidden(self):
        rbd.RBD().rename(self.pool, self.name, "hidden")
        yield
        rbd.RBD().rename(self.pool, "hidden", self.name)

    def await_no_leftovers(self):
        """Only its former content may stay, which the trash keeps for a week."""

        def left():
            former = {entry["id"] for entry in deferred(self.pool, self.name)}
            return list(self.listed()), set(self.trashed()) - former

        wait(f"what is left of {self.name}", left, ([self.name], set()))


def act(path, action, **arguments):
    version = "volume 3.70" if path.startswith("/volume") else "compute 2.67"
    return cloud.ask("POST", f"{path}/action", {action: arguments or None}, {"openstack-api-version": version})[0]


def lockstep():
    return Lockstep(pid_of(FOLDER, "osd.0"), pid_of(FOLDER, "cloud"))


def start_cloud():
    run(LOLIGO, "up", "--dir", str(FOLDER))


def new_volume(content):
    volume = volumes.create("volume")
    disk = Disk("volumes", f"volume-{volume}")
    disk.write(content)
    return volume, disk


def upload_packed(content):
    """A disk is a copy of a qcow2 image. Of a raw one it would be a clone, made at once and with larger objects."""
    (WORK / "raw").write_bytes(content)
    run("qemu-img", "convert", "-f", "raw", "-O", "qcow2", str(WORK / "raw"), str(WORK / "packed"))
    image = cloud.ok("POST", IMAGES, {"name": "packed", "disk_format": "qcow2", "container_format": "bare"})["id"]
    cloud.ok("PUT", f"{IMAGES}/{image}/file", (WORK / "packed").read_bytes())
    return image


def new_flavor(gib):
    flavor = {"name": f"disk-{gib}", "ram": 64, "vcpus": 1, "disk": gib}
    return cloud.ok("POST", "/compute/v2.1/flavors", {"flavor": flavor})["flavor"]["id"]


def new_server(image, **fields):
    network = cloud.ok("GET", "/network/v2.0/networks?name=private")["networks"][0]["id"]
    server = {"name": "server", "imageRef": image, "flavorRef": SMALL, "networks": [{"uuid": network}], **fields}
    return cloud.until("server", cloud.ok("POST", SERVERS, {"server": server})["server"]["id"], "ACTIVE")["id"]


class Overwrite:
    """An action that is to give a disk with the old content the new one."""

    kind = "volume"
    done = "available"
    failed = "error"

    def __init__(self):
        self.source = self.make_source()
        self.id, self.disk = self.make_target()
        self.path = f"{cloud.paths[self.kind]}/{self.id}"

    def make_target(self):
        return new_volume(OLD)

    def delete_source(self):
        cloud.ok("DELETE", f"{IMAGES}/{self.source.name}")

    def walk(self, what, is_reached, steps):
        with steps.turn():
            self.begin()
        steps.until(what, lambda: self.disk.check_whole() or is_reached())

    @contextmanager
    def halfway(self):
        with lockstep() as steps:
            self.walk("half of it is written", self.disk.is_half_written, steps)
            yield steps

    def expect(self, status, content):
        cloud.until(self.kind, self.id, status)
        assert self.disk.has(content), f"FAILED: {self.disk.name} has the wrong content"
        self.disk.await_no_leftovers()

    def reset(self):
        same(act(self.path, "os-reset_status", status="available"), 202)

    def delete(self):
        for snapshot in cloud.all("snapshot"):
            if snapshot["volume_id"] == self.id:
                cloud.ok("DELETE", f"{cloud.paths['snapshot']}/{snapshot['id']}")
                cloud.until("snapshot", snapshot["id"], "gone")
        cloud.ok("DELETE", self.path)


class Restore(Overwrite):
    failed = "error_restoring"

    def make_source(self):
        saved, _ = new_volume(NEW)
        self.backup = volumes.copy("backup", saved)
        cloud.ok("DELETE", f"{cloud.paths['volume']}/{saved}")

        # As a backup of stock's service, it has no checksums that would show a loss.
        pools["backups"].remove_object(f"backup.{self.backup}.sums")
        return Disk("backups", f"volume-{saved}.backup.{self.backup}")

    def begin(self):
        cloud.ok("POST", f"{cloud.paths['backup']}/{self.backup}/restore", {"restore": {"volume_id": self.id}})

    def delete_source(self):
        same(act(f"{cloud.paths['backup']}/{self.backup}", "os-force_delete"), 202)


class EncryptedRestore(Restore):
    """The backup is of another volume, and so has another key."""

    def make_source(self):
        saved = volumes.create("saved", volume_type=LUKS, imageRef=volumes.upload("new", NEW[:MIB]))
        self.backup = volumes.copy("backup", saved)
        cloud.ok("DELETE", f"{cloud.paths['volume']}/{saved}")
        return Disk("backups", f"volume-{saved}.backup.{self.backup}")

    def make_target(self):
        volume = volumes.create("volume", volume_type=LUKS, imageRef=volumes.upload("old", OLD[:MIB]))
        return volume, Disk("volumes", f"volume-{volume}")

    def header(self):
        return self.disk.pool.read(f"rbd_data.{self.disk.opens()}.{0:016x}", 512)

    @contextmanager
    def with_the_backups_header(self):
        former = self.header()
        with lockstep() as steps:
            with steps.turn():
                self.begin()
            steps.until("the volume has the backup's header", lambda: self.header() != former)
            yield steps

    def expect_readable(self, content):
        """Without the backup's record, the key that a host gets must open the volume."""
        self.disk.await_no_leftovers()
        self.delete_source()
        cloud.until("backup", self.backup, "gone")

        server = cloud.find("server", new_server(TINY_IMAGE))
        passphrase = volumes.passphrase(self.id, server, FOLDER)
        cloud.ok("DELETE", f"{SERVERS}/{server['id']}")

        with rbd.Image(self.disk.pool, self.disk.name, read_only=True) as image:
            plain = decrypt(image.read(0, LUKS_HEADER_BYTES + MIB), passphrase, WORK)
        assert plain == content[:MIB], f"FAILED: {self.disk.name} has the wrong content"


class Reimage(Overwrite):
    def make_source(self):
        return Disk("images", volumes.upload("raw", NEW))

    def begin(self):
        same(act(self.path, "os-reimage", image_id=self.source.name), 202)


class Rebuild(Overwrite):
    kind = "server"
    done = "ACTIVE"
    failed = "ERROR"

    def make_source(self):
        return Disk("images", upload_packed(NEW))

    def make_target(self):
        server = new_server(TINY_IMAGE)
        disk = Disk("vms", f"{server}_disk")
        disk.write(OLD)
        return server, disk

    def begin(self):
        same(act(self.path, "rebuild", imageRef=self.source.name), 202)

    def reset(self):
        """Else the failed rebuild would go on when its image is back."""
        same(act(self.path, "os-resetState", state="active"), 202)


def killed_and_its_source_is_deleted(work):
    """The deletion waits for the work, which the cloud's successor ends."""
    with work.halfway() as steps:
        with steps.turn():
            work.delete_source()
        kill(steps.client)
    start_cloud()
    work.expect(work.done, NEW)
    wait("the source", work.source.listed, {})


def killed_and_its_source_is_lost(work):
    with work.halfway() as steps:
        kill(steps.client)
    work.source.remove()
    start_cloud()
    work.expect(work.failed, OLD)


def its_source_is_lost(work):
    with work.halfway():
        work.source.remove()
    work.expect(work.failed, OLD)


def killed_in_each_step_of_its_swap(work):
    for step in range(1, 5):
        former = work.disk.opens()
        with lockstep() as steps:
            work.walk(f"step {step} of the swap", lambda step=step, former=former: work.disk.swap_step(former) >= step, steps)
            kill(steps.client)

        with work.source.hidden():
            start_cloud()
            work.expect(work.failed, OLD if work.disk.opens() == former else NEW)
            work.reset()
        work.disk.write(OLD)


def killed_and_its_status_is_reset(work):
    with work.halfway() as steps:
        with steps.turn():
            work.reset()
        kill(steps.client)
    start_cloud()
    work.expect("available", OLD)


def killed_with_snapshots_and_a_clone(work):
    kept = volumes.copy("snapshot", work.id)
    deleted = volumes.copy("snapshot", work.id)
    clone = volumes.create("clone", source_volid=work.id)
    with work.halfway() as steps:
        with steps.turn():
            cloud.ok("DELETE", f"{cloud.paths['snapshot']}/{deleted}")
        kill(steps.client)
    start_cloud()

    cloud.until("snapshot", deleted, "gone")
    same(work.disk.snapshots(), [f"snapshot-{kept}"])
    assert work.disk.has(OLD, f"snapshot-{kept}")
    assert Disk("volumes", f"volume-{clone}").has(OLD)

    # The former image goes with its last clone.
    cloud.ok("DELETE", f"{cloud.paths['volume']}/{clone}")
    work.expect("available", NEW)


def a_snapshot_is_removed_while_it_is_copied(work):
    with rbd.Image(work.disk.pool, work.disk.name) as image:
        image.create_snap("removed")
        image.create_snap("kept")

    def is_copying():
        listed = work.disk.listed()
        return any(any(work.disk.marks(image_id)) for name, image_id in listed.items() if name != work.disk.name)

    with lockstep() as steps:
        work.walk("the first snapshot is being copied", is_copying, steps)
        with rbd.Image(work.disk.pool, work.disk.name) as image:
            image.remove_snap("removed")
    work.expect("available", NEW)
    same(work.disk.snapshots(), ["kept"])
    assert work.disk.has(OLD, "kept")


def join_group(work):
    """A group knows an image by its id, as mirroring does. So the whole staging image is copied into the image."""
    rbd.RBD().group_create(work.disk.pool, work.id)
    group = rbd.Group(work.disk.pool, work.id)
    group.add_image(work.disk.pool, work.disk.name)
    return group


@contextmanager
def half_copied_in_a_group(work, is_reset=False):
    """Kills the cloud during the copy into a member of a group, and gives the snapshot with the old content."""
    group = join_group(work)
    former = work.disk.opens()

    with lockstep() as steps:
        with steps.turn():
            work.begin()
        steps.until("the copy has begun", lambda: work.disk.marks(former) != OLD_MARKS)
        if is_reset:
            with steps.turn():
                work.reset()
        kill(steps.client)
    [undo] = work.disk.snapshots()
    assert work.disk.has(OLD, undo)

    yield undo
    same(work.disk.opens(), former)
    group.remove_image(work.disk.pool, work.disk.name)


def killed_while_it_copies_into_a_member_of_a_group(work):
    with half_copied_in_a_group(work):
        work.source.remove()
        start_cloud()
        work.expect(work.failed, NEW)
        same(work.disk.snapshots(), [])


def reset_while_it_copies_into_a_member_of_a_group(work):
    with half_copied_in_a_group(work, is_reset=True):
        assert not work.disk.has(NEW)
        start_cloud()

        # The status is the administrator's at once, but nobody can attach the volume until its staging image has gone.
        work.disk.await_no_leftovers()
        work.expect("available", OLD)
        same(work.disk.snapshots(), [])


def reset_after_its_copy_has_failed_for_good(work):
    with half_copied_in_a_group(work):
        with full_pool(FOLDER, "volumes"), cloud_past_its_timeouts(FOLDER):
            work.disk.await_no_leftovers()
            work.expect(work.failed, OLD)
        volumes.await_message(work.id, "quota")

        work.reset()
        work.disk.await_no_leftovers()
        work.expect("available", OLD)
        same(work.disk.snapshots(), [])


def its_staging_image_is_older_than_the_volumes_data(work):
    """The volume has been rolled back and used since its copy was broken off."""
    live = random_content()
    with half_copied_in_a_group(work) as undo:
        with rbd.Image(work.disk.pool, work.disk.name) as image:
            for dead in list(image.lock_get_owners()):
                image.lock_break(dead["mode"], dead["owner"])
            image.rollback_to_snap(undo)
        work.disk.write(live)
        work.source.remove()
        start_cloud()
        work.expect(work.failed, live)
        assert work.disk.has(OLD, undo)


def its_staging_image_is_of_another_source(work):
    with half_copied_in_a_group(work):
        [staging] = set(work.disk.listed()) - {work.disk.name}
        with rbd.Image(work.disk.pool, staging) as image:
            image.metadata_set("loligo.restore_source", "another")

        work.source.remove()
        start_cloud()
        work.expect(work.failed, OLD)


def fails_after_its_swap(work):
    with work.with_the_backups_header() as steps:
        kill(steps.client)
    work.source.remove()
    start_cloud()
    cloud.until("volume", work.id, work.failed)

    work.reset()
    work.expect_readable(NEW)


def is_reset_after_its_swap(work):
    with work.with_the_backups_header() as steps:
        with steps.turn():
            work.reset()
        kill(steps.client)
    start_cloud()
    work.expect_readable(NEW)


def fails_after_its_copy_into_a_member_of_a_group(work):
    group = join_group(work)
    fails_after_its_swap(work)
    group.remove_image(work.disk.pool, work.disk.name)


def half_reverted(is_reset=False):
    """Kills the cloud during a revert to a snapshot whose deletion waits. Gives the volume, its disk and the snapshot."""
    volume, disk = new_volume(NEW)
    path = f"{cloud.paths['volume']}/{volume}"
    with rbd.Image(disk.pool, disk.name) as image:
        image.write(b"older", LAST_OBJECT + MIB)
    snapshot = volumes.copy("snapshot", volume)
    disk.write(OLD)

    # The last object is reverted long after the first, and needs room for that.
    with rbd.Image(disk.pool, disk.name) as image:
        image.discard(LAST_OBJECT, OBJECT_BYTES)
        image.write(b"newer", LAST_OBJECT)

    with lockstep() as steps:
        with steps.turn():
            same(act(path, "revert", snapshot_id=snapshot), 202)
        steps.until("the revert has begun", lambda: disk.marks(disk.opens()) != OLD_MARKS)
        with steps.turn():
            same(act(path, "os-reserve"), 400)
            same(act(f"{cloud.paths['snapshot']}/{snapshot}", "os-force_delete"), 202)
            if is_reset:
                same(act(path, "os-reset_status", status="available"), 202)
        kill(steps.client)
    with rbd.Image(disk.pool, disk.name, read_only=True) as image:
        same(image.read(LAST_OBJECT, 5), b"newer")
    return volume, disk, snapshot


def expect_reverted(volume, disk):
    cloud.until("volume", volume, "available")
    assert disk.has(NEW)
    with rbd.Image(disk.pool, disk.name, read_only=True) as image:
        same(image.read(LAST_OBJECT, 5), bytes(5))


def expect_not_reverted(disk):
    assert disk.has(OLD), f"FAILED: {disk.name} lacks its former content"
    with rbd.Image(disk.pool, disk.name, read_only=True) as image:
        same(image.read(LAST_OBJECT, 5), b"newer")


def revert():
    """A revert works in place. Nobody gets the volume, and its snapshot stays, until a successor has ended it."""
    volume, disk, snapshot = half_reverted()
    start_cloud()
    expect_reverted(volume, disk)
    cloud.until("snapshot", snapshot, "gone")


def repeat_revert(volume, disk, snapshot):
    """The volume gets its former content back before anybody can have it, and the snapshot's deletion is called off."""
    path = f"{cloud.paths['volume']}/{volume}"
    wait("the answer to a reservation", lambda: act(path, "os-reserve"), 202)
    same(act(path, "os-unreserve"), 202)
    expect_not_reverted(disk)
    same(disk.snapshots(), [f"snapshot-{snapshot}"])

    same(cloud.find("snapshot", snapshot)["status"], "available")
    volumes.await_message(snapshot, "was not deleted")

    same(act(f"{cloud.paths['volume']}/{volume}", "revert", snapshot_id=snapshot), 202)
    expect_reverted(volume, disk)


def revert_that_fails():
    volume, disk, snapshot = half_reverted()
    with disk.hidden():
        start_cloud()
        cloud.until("volume", volume, "error")

    same(act(f"{cloud.paths['volume']}/{volume}", "os-reset_status", status="available"), 202)
    repeat_revert(volume, disk, snapshot)


def revert_that_is_reset():
    volume, disk, snapshot = half_reverted(is_reset=True)
    start_cloud()
    repeat_revert(volume, disk, snapshot)


def revert_in_a_full_pool():
    volume, disk, snapshot = half_reverted()
    with full_pool(FOLDER, "volumes"), cloud_past_its_timeouts(FOLDER):
        cloud.until("volume", volume, "error")
        wait("the RBD snapshots", disk.snapshots, [f"snapshot-{snapshot}"])
        expect_not_reverted(disk)

    same(act(f"{cloud.paths['volume']}/{volume}", "os-reset_status", status="available"), 202)
    repeat_revert(volume, disk, snapshot)


def revert_that_loses_its_snapshot():
    volume, disk, snapshot = half_reverted()
    with rbd.Image(disk.pool, disk.name) as image:
        image.rename_snap(f"snapshot-{snapshot}", "lost")
    with cloud_past_its_timeouts(FOLDER):
        cloud.until("volume", volume, "error")
        expect_not_reverted(disk)


def expect_no_backup(disk, reason):
    """The steward's backups do not take half of each content for a disk."""
    backup = ["env", f"CEPH_CONF={FOLDER}/ceph.conf", LOLIGO, "backup"]
    if not (WORK / "store").exists():
        run(*backup, "store", "add", "local", "--url", str(WORK / "store"), "--key-file", str(WORK / "store.key"))
    has(run(*backup, "create", f"rbd:volumes/{disk.name}", code=1), reason)


def backup_of_half_a_revert():
    volume, disk, _ = half_reverted()
    expect_no_backup(disk, "is being rolled back")
    start_cloud()
    expect_reverted(volume, disk)


def backup_of_half_a_copy(work):
    with half_copied_in_a_group(work):
        expect_no_backup(work.disk, "may be half written")
        start_cloud()
        work.expect(work.done, NEW)


def revert_of_a_resize():
    """As a volume's revert, it works in place, and the server starts only after a successor has ended it."""
    server = new_server(TINY_IMAGE)
    path = f"{SERVERS}/{server}"
    disk = Disk("vms", f"{server}_disk")
    disk.write(NEW)
    same(act(path, "resize", flavorRef=new_flavor(2)), 202)
    cloud.until("server", server, "VERIFY_RESIZE")
    disk.write(OLD)

    with lockstep() as steps:
        with steps.turn():
            same(act(path, "revertResize"), 202)
        steps.until("the revert has begun", lambda: disk.marks(disk.opens()) != OLD_MARKS)
        with steps.turn():
            same(act(path, "os-start"), 409)
        kill(steps.client)
    assert disk.has(NEW, "nova-resize")

    start_cloud()
    cloud.until("server", server, "ACTIVE")
    assert disk.has(NEW)
    same(disk.snapshots(), [])
    [former] = deferred(disk.pool, disk.name)
    with rbd.Image(disk.pool, image_id=former["id"], read_only=True) as image:
        assert image.read(0, len(OLD)) == OLD
    cloud.ok("DELETE", path)


def rotation_of_a_servers_backups():
    """The older backup stays while the new one is half made, and when that fails."""
    server = new_server(TINY_IMAGE)
    path = f"{SERVERS}/{server}"
    disk = Disk("vms", f"{server}_disk")
    disk.write(OLD)
    same(act(path, "createBackup", name="older", backup_type="daily", rotation=1), 202)
    cloud.until("server", server, "ACTIVE")
    older = cloud.until("image", "older", "active")["id"]
    disk.write(NEW)

    with lockstep() as steps:
        with steps.turn():
            same(act(path, "createBackup", name="newer", backup_type="daily", rotation=1), 202)
            newer = Disk("images", cloud.find("image", "newer")["id"])
        steps.until("its file has data", lambda: any(any(newer.marks(image_id)) for image_id in newer.listed().values()))
        kill(steps.client)
    disk.remove()
    start_cloud()

    cloud.until("image", "newer", "gone")
    wait("the server's task", lambda: cloud.find("server", server)["OS-EXT-STS:task_state"], None)
    same(cloud.find("image", older)["status"], "active")
    assert Disk("images", older).has(OLD, "snap")
    cloud.ok("DELETE", path)


def delete_with_kill(path, disk):
    """Kills the cloud when a disk has entered the trash, and is still listed. Gives its RBD id."""
    image_id = disk.opens()
    with lockstep() as steps:
        with steps.turn():
            cloud.ok("DELETE", path)
        steps.until("it is in the trash", disk.trashed)
        kill(steps.client)
    start_cloud()
    return image_id


def await_purged(disk, image_id):
    def leftovers():
        return disk.listed(), disk.trashed(), [item.key for item in disk.pool.list_objects() if image_id in item.key]

    wait(f"what is left of {disk.name}", leftovers, ({}, [], []))


def deletion_of_an_image_with_a_clone():
    image = volumes.upload("parent", NEW)
    volume = volumes.create("clone", imageRef=image)
    file = Disk("images", image)
    clone = Disk("volumes", f"volume-{volume}")
    same(cloud.ask("PUT", f"{IMAGES}/{image}/file", b"other")[0], 409)

    file_id = delete_with_kill(f"{IMAGES}/{image}", file)
    wait("the image's name", file.listed, {})
    assert clone.has(NEW)

    await_purged(clone, delete_with_kill(f"{cloud.paths['volume']}/{volume}", clone))
    await_purged(file, file_id)


def deletion_of_a_volume_with_its_snapshots():
    volume, disk = new_volume(OLD)
    clone = volumes.create("clone", snapshot_id=volumes.copy("snapshot", volume))

    image_id = delete_with_kill(f"{cloud.paths['volume']}/{volume}?cascade=true", disk)
    cloud.until("volume", volume, "gone")
    assert Disk("volumes", f"volume-{clone}").has(OLD)

    cloud.ok("DELETE", f"{cloud.paths['volume']}/{clone}")
    await_purged(disk, image_id)


def deletion_of_a_server_with_volumes():
    kept, kept_disk = new_volume(OLD)
    doomed, doomed_disk = new_volume(NEW)
    doomed_id = doomed_disk.opens()
    mapping = {"source_type": "volume", "destination_type": "volume", "boot_index": -1}
    mappings = [mapping | {"uuid": kept}, mapping | {"uuid": doomed, "delete_on_termination": True}]
    server = new_server(TINY_IMAGE, block_device_mapping_v2=mappings)
    root = Disk("vms", f"{server}_disk")

    await_purged(root, delete_with_kill(f"{SERVERS}/{server}", root))
    await_purged(doomed_disk, doomed_id)
    cloud.until("volume", kept, "available")
    assert kept_disk.has(OLD)


def deletion_of_an_incremental_backup():
    volume, disk = new_volume(OLD)
    full = volumes.copy("backup", volume)
    disk.write(NEW)
    incremental = volumes.copy("backup", volume, incremental=True)
    base = Disk("backups", f"volume-{volume}.backup.{full}")

    with lockstep() as steps:
        with steps.turn():
            cloud.ok("DELETE", f"{cloud.paths['backup']}/{incremental}")
        steps.until("its snapshot is going", lambda: not any(incremental in name for name in base.snapshots()))
        kill(steps.client)
    start_cloud()
    cloud.until("backup", incremental, "gone")

    cloud.ok("POST", f"{cloud.paths['backup']}/{full}/restore", {"restore": {"volume_id": volume}})
    cloud.until("volume", volume, "available")
    assert disk.has(OLD)


def with_action(case, action):
    def test():
        work = action()
        case(work)
        work.delete()

    return f"{action.__name__.lower()}_{case.__name__}", test


FOR_ALL = [killed_and_its_source_is_deleted, killed_and_its_source_is_lost, its_source_is_lost, killed_in_each_step_of_its_swap]
FOR_VOLUMES = [killed_and_its_status_is_reset, killed_with_snapshots_and_a_clone, killed_while_it_copies_into_a_member_of_a_group]
FOR_VOLUMES += [reset_while_it_copies_into_a_member_of_a_group, its_staging_image_is_older_than_the_volumes_data]
FOR_VOLUMES += [reset_after_its_copy_has_failed_for_good]
FOR_ENCRYPTED = [fails_after_its_swap, is_reset_after_its_swap, fails_after_its_copy_into_a_member_of_a_group]
FOR_REIMAGE = [its_staging_image_is_of_another_source, a_snapshot_is_removed_while_it_is_copied, backup_of_half_a_copy]
OTHERS = [
    revert,
    revert_that_fails,
    revert_that_is_reset,
    revert_in_a_full_pool,
    revert_that_loses_its_snapshot,
    backup_of_half_a_revert,
    revert_of_a_resize,
    rotation_of_a_servers_backups,
    deletion_of_an_image_with_a_clone,
    deletion_of_a_volume_with_its_snapshots,
    deletion_of_a_server_with_volumes,
    deletion_of_an_incremental_backup,
]
CASES = dict(
    [with_action(case, action) for case in FOR_ALL for action in (Restore, Reimage, Rebuild)]
    + [with_action(case, action) for case in FOR_VOLUMES for action in (Restore, Reimage)]
    + [with_action(case, EncryptedRestore) for case in FOR_ENCRYPTED]
    + [with_action(case, Reimage) for case in FOR_REIMAGE]
    + [(case.__name__, case) for case in OTHERS]
)

SMALL = new_flavor(1)
LUKS = volumes.encrypted_type("luks")
TINY_IMAGE = upload_packed(b"x" * 4096)
cloud.ok("PUT", f"{volumes.root}/os-quota-sets/{cloud.project}", {"quota_set": {"backups": -1, "snapshots": -1}})
began = time.monotonic()
for name in sys.argv[3:] or CASES:
    print(f"-- {time.monotonic() - began:.0f} s: {name.replace('_', ' ')}", flush=True)
    CASES[name]()
