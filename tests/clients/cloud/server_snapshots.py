"""usage: server_snapshots.py FOLDER WORK [CASE...]. See server_snapshots.sh.

The hypervisor is a fake, so stock librbd writes and reads the disks in the guest's place.
"""

import atexit
import json
import os
import sys
import threading
import time
from contextlib import contextmanager, suppress
from pathlib import Path

import rados
import rbd
from lockstep import Lockstep, kill, pid_of
from o_http import Cloud, openrc, same, wait
from storage import LOLIGO, Volumes, cloud_past_its_timeouts, decrypt, has, run

FOLDER = Path(sys.argv[1])
WORK = Path(sys.argv[2])
SERVERS = "/compute/v2.1/servers"
UNDO = "loligo-server.undo"
MIB = 1 << 20
GIB = 1 << 30
# The first and the last objects of a GiB. The cloud has fewer in flight than lie between them.
OFFSETS = [0, 512 * MIB, GIB - 8 * MIB]

os.environ["CEPH_CONF"] = str(FOLDER / "ceph.conf")
cloud = Cloud(FOLDER)
volumes = Volumes(cloud)
cluster = rados.Rados(conffile=os.environ["CEPH_CONF"])
cluster.connect()
atexit.register(cluster.shutdown)


def snapshot(*words, code=0):
    return run(LOLIGO, "snapshot", "--openrc", str(FOLDER / "openrc"), *words, code=code)


def post(path, body, version="compute 2.87"):
    status, answer = cloud.ask("POST", path, body, {"openstack-api-version": version})
    assert status < 300, f"FAILED: POST {path}: {status} {answer}"
    return answer


class Disk:
    def __init__(self, pool, name):
        self.pool = cluster.open_ioctx(pool)
        self.name = name

    def open(self, **how):
        return rbd.Image(self.pool, self.name, **how)

    def write(self, word):
        with self.open() as image:
            for offset in OFFSETS:
                image.write(f"{word} {self.name}".encode().ljust(4096), offset)

    def words(self):
        """What was written at each offset, if it was written to this disk."""
        with self.open(read_only=True) as image:
            return {image.read(offset, 4096).decode().strip("\0 ").removesuffix(f" {self.name}") for offset in OFFSETS}

    def size(self):
        with self.open(read_only=True) as image:
            return image.size()

    def snapshots(self):
        with self.open(read_only=True) as image:
            return [found["name"] for found in image.list_snaps()]

    def remove_snapshot(self, name):
        """Behind the cloud's back."""
        with self.open() as image:
            image.unprotect_snap(name)
            image.remove_snap(name)


class Server:
    """It has a local root disk, an ephemeral disk and a volume."""

    def __init__(self, name, **volume_fields):
        new = {"name": name, "imageRef": IMAGE, "flavorRef": SMALL, "networks": "none"}
        self.id = post(SERVERS, {"server": new})["server"]["id"]
        self.path = f"{SERVERS}/{self.id}"
        self.snapshots = f"/compute/servers/{self.id}/snapshots"
        self.until("ACTIVE")

        self.volume = volumes.create(name, **volume_fields)
        self.volume_path = f"{cloud.paths['volume']}/{self.volume}"
        self.attach(self.volume)
        ephemeral = next(image for image in rbd.RBD().list(cluster.open_ioctx("vms")) if image.startswith(f"{self.id}_disk."))
        self.disks = [Disk("vms", f"{self.id}_disk"), Disk("vms", ephemeral), Disk("volumes", f"volume-{self.volume}")]

    def until(self, status):
        return cloud.until("server", self.id, status)

    def act(self, action, status, **arguments):
        post(f"{self.path}/action", {action: arguments or None})
        self.until(status)

    def attach(self, volume):
        post(f"{self.path}/os-volume_attachments", {"volumeAttachment": {"volumeId": volume}})
        cloud.until("volume", volume, "in-use")

    def detach(self, volume):
        cloud.ok("DELETE", f"{self.path}/os-volume_attachments/{volume}")
        cloud.until("volume", volume, "available")

    def write(self, word):
        for disk in self.disks:
            disk.write(word)

    def expect(self, word):
        same([disk.words() for disk in self.disks], [{word}] * len(self.disks))
        same([disk.name for disk in self.disks if UNDO in disk.snapshots()], [])

    def take(self, name):
        """Takes a snapshot of the disks with its name on them."""
        self.write(name)
        return json.loads(snapshot("create", self.id, name, "--json"))

    def roll_back(self, name, *flags):
        snapshot("rollback", self.id, name, "--stop", *flags)
        self.expect(name)

    def delete(self):
        cloud.ok("DELETE", self.path)
        self.until("gone")
        wait("the volume's snapshots", self.disks[2].snapshots, [])
        has(run(LOLIGO, "backup", "check"), "agree")


def rollbacks_keep_all_snapshots():
    server = Server("web.1")
    server.write("first")
    has(snapshot("create", "web.1", "first", "--description", "before it"), "of vda, vdb, vdc")
    server.take("second")
    server.write("latest")
    has(snapshot("create", "web.1", "first", code=1), "has a snapshot of this name")
    has(snapshot("rollback", "web.1", "first", code=1), "Stop it first")
    has(snapshot("rollback", "web.1", "third", code=1), 'no snapshot "third"')
    has(snapshot("list", "web-1", code=1), 'no server "web-1"')
    server.expect("latest")

    server.roll_back("first")
    server.until("SHUTOFF")
    server.roll_back("second", "--start")
    same(cloud.find("server", server.id)["status"], "ACTIVE")
    has(run(LOLIGO, "backup", "check"), "agree")

    has(snapshot("rollback", "web.1", "first", "--stop", "--exclude", "vdc"), "not changed: vdc")
    same([disk.words() for disk in server.disks], [{"first"}, {"first"}, {"second"}])

    snapshot("remove", "web.1", "second")
    server.roll_back("first")
    wait("the RBD snapshots", lambda: [len(disk.snapshots()) for disk in server.disks], [1, 1, 1])
    variables = [f"{name}={value}" for name, value in openrc(FOLDER).items()]
    has(run("env", *variables, LOLIGO, "snapshot", "list", "web.1"), "before it")
    same([found["name"] for found in json.loads(snapshot("list", "web.1", "--json"))], ["first"])

    audit = (FOLDER / "log" / "cloud.audit.log").read_text()
    assert any('/rollback"' in line and '"web.1"' in line for line in audit.splitlines()), "FAILED: the audit log"
    server.delete()


def all_disks_are_of_one_instant():
    """The guest writes a number to each disk in turn. So no disk may be ahead of an earlier one, or far behind it."""
    server = Server("busy")
    is_done = threading.Event()
    has_begun = threading.Event()

    def guest():
        images = [disk.open() for disk in server.disks]
        number = 0
        while not is_done.is_set():
            number += 1
            for image in images:
                image.write(number.to_bytes(8, "big"), 0)
                image.flush()
            has_begun.set()
        for image in images:
            image.close()

    writer = threading.Thread(target=guest)
    writer.start()
    try:
        has_begun.wait()
        taken = [json.loads(snapshot("create", "busy", str(n), "--json")) for n in range(5)]
    finally:
        is_done.set()
        writer.join()

    for found in taken:
        numbers = []
        for disk, part in zip(server.disks, found["disks"], strict=True):
            with disk.open(snapshot=f"snapshot-{part['volume_snapshot_id'] or found['id']}", read_only=True) as image:
                numbers.append(int.from_bytes(image.read(0, 8), "big"))
        assert numbers[0] >= numbers[1] >= numbers[2] >= max(1, numbers[0] - 1), f"FAILED: {numbers}"
    server.delete()


def disks_grow_move_and_are_restored():
    server = Server("changing")
    server.take("early")

    post(f"{server.volume_path}/action", {"os-extend": {"new_size": 2}}, "volume 3.42")
    cloud.until("volume", server.volume, "in-use")
    server.act("resize", "VERIFY_RESIZE", flavorRef=LARGE)
    server.act("confirmResize", "ACTIVE")
    server.act("migrate", "VERIFY_RESIZE")
    server.act("confirmResize", "ACTIVE")
    with server.disks[2].open() as image:
        image.write(b"late", GIB)
    server.write("late")
    server.roll_back("early")
    same([disk.size() for disk in server.disks], [2 * GIB] * 3)
    with server.disks[2].open(read_only=True) as image:
        same(image.read(GIB, 4), bytes(4))

    server.write("saved")
    run(LOLIGO, "backup", "store", "add", "local", "--url", str(WORK / "store"), "--key-file", str(WORK / "store.key"))
    run(LOLIGO, "backup", "create", f"server:{server.id}")
    [backup] = json.loads(run(LOLIGO, "backup", "list", "--json"))
    server.take("after the backup")
    run(LOLIGO, "backup", "restore", backup["id"], "--in-place")
    server.expect("saved")
    server.roll_back("after the backup")

    # A rollback waits for a disk that somebody has open.
    [early] = [found["id"] for found in cloud.ok("GET", server.snapshots)["snapshots"] if found["name"] == "early"]
    with server.disks[2].open():
        post(f"{server.snapshots}/{early}/rollback", {"stop": True})
        wait("the first undo snapshot", lambda: UNDO in server.disks[0].snapshots(), True)
        has(run(LOLIGO, "backup", "create", f"server:{server.id}", code=1), "is being rolled back")
    wait("the rollback", lambda: cloud.ok("GET", f"{server.snapshots}/{early}")["snapshot"]["status"], "available")
    server.roll_back("early")

    run(LOLIGO, "ceph", "osd", "pool", "create", "fast", "8")
    run(LOLIGO, "rbd", "pool", "init", "fast")
    caps = ["mon", "profile rbd", "osd", "profile rbd pool=fast"]
    (WORK / "keyring").write_text(run(LOLIGO, "ceph", "auth", "get-or-create", "client.fast", *caps))
    backend = ["fast", "--pool", "fast", "--user", "fast", "--keyring", str(WORK / "keyring"), "--dir", str(FOLDER)]
    run(LOLIGO, "cloud", "backend", "add", *backend)
    post(f"{server.volume_path}/action", {"os-migrate_volume": {"host": "loligo@fast#fast"}}, "volume 3.42")
    wait("the move", lambda: cloud.find("volume", server.volume)["migration_status"], "success")
    [moved] = rbd.RBD().list(cluster.open_ioctx("fast"))
    name = server.disks[2].name
    server.disks[2] = Disk("fast", moved)

    server.act("shelve", "SHELVED_OFFLOADED")
    snapshot("rollback", server.id, "after the backup")
    same(server.disks[0].words(), {"after the backup"})
    same({word.removesuffix(f" {name}") for word in server.disks[2].words()}, {"after the backup"})
    server.take("in two pools")
    server.write("late")
    server.roll_back("in two pools")
    server.act("unshelve", "ACTIVE")
    has(run(LOLIGO, "backup", "check"), "agree")


def encrypted_and_shared_volumes():
    content = os.urandom(MIB)
    server = Server("secret", volume_type=volumes.encrypted_type("luks"), imageRef=volumes.upload("plain", content))
    shared_type = {"name": "shared", "extra_specs": {"multiattach": "<is> True"}}
    post(f"{volumes.root}/types", {"volume_type": shared_type}, "volume 3.50")
    shared = volumes.create("shared", volume_type="shared")
    shared_disk = Disk("volumes", f"volume-{shared}")
    server.attach(shared)

    shared_disk.write("early")
    snapshot("create", server.id, "early")
    shared_disk.write("late")
    with server.disks[2].open() as image:
        image.write(bytes(MIB), 4 * MIB)
    size = server.disks[2].size()

    other = Server("other")
    other.attach(shared)
    wait("the attachments", lambda: len(cloud.find("volume", shared)["attachments"]), 2)
    has(snapshot("rollback", server.id, "early", "--stop", code=1), "it is also attached elsewhere")
    other.delete()
    snapshot("rollback", server.id, "early", "--stop", "--start")
    same((shared_disk.words(), server.disks[2].size()), ({"early"}, size))

    server.detach(server.volume)
    passphrase = volumes.passphrase(server.volume, cloud.find("server", server.id), FOLDER)
    with server.disks[2].open(read_only=True) as image:
        assert decrypt(image.read(0, 5 * MIB), passphrase, WORK) == content, "FAILED: the encrypted volume's content"
    server.delete()


def a_root_volume_whose_guest_must_be_frozen():
    """The fake's guest agent answers, and freezes no file system."""
    volume = volumes.create("root", imageRef=IMAGE)
    properties = {"hw_qemu_guest_agent": "true", "os_require_quiesce": "true"}
    post(f"{cloud.paths['volume']}/{volume}/action", {"os-set_image_metadata": {"metadata": properties}}, "volume 3.0")
    root = {"uuid": volume, "source_type": "volume", "destination_type": "volume", "boot_index": 0, "delete_on_termination": True}
    post(SERVERS, {"server": {"name": "db", "flavorRef": BARE, "networks": "none", "block_device_mapping_v2": [root]}})
    path = f"{SERVERS}/{cloud.until('server', 'db', 'ACTIVE')['id']}"
    disk = Disk("volumes", f"volume-{volume}")

    has(snapshot("create", "db", "running", code=1), "has not frozen it")
    has(snapshot("rollback", "db", "running", "--stop", code=1), "status is error")
    snapshot("remove", "db", "running")
    wait("the RBD snapshots", disk.snapshots, [])

    post(f"{path}/action", {"os-stop": None})
    cloud.until("server", "db", "SHUTOFF")
    disk.write("stopped")
    snapshot("create", "db", "stopped")
    disk.write("late")
    snapshot("rollback", "db", "stopped")
    same(disk.words(), {"stopped"})

    cloud.ok("DELETE", path)
    cloud.until("volume", volume, "gone")
    has(run(LOLIGO, "backup", "check"), "agree")


def mark(disk, offset):
    """The first word at an offset, as a function that reads it without opening the image."""
    with disk.open(read_only=True) as image:
        name = f"{image.block_name_prefix()}.{offset // image.stat()['obj_size']:016x}"

    def read():
        with suppress(rados.ObjectNotFound):
            return disk.pool.read(name, 16).split()[0].decode()

    return read


@contextmanager
def killed_when(path, body, what, is_reached):
    """The cloud works on a request in lockstep with its OSD, is killed at a point, and starts again after `with`.

    A request without a body is a deletion.
    """
    with Lockstep(pid_of(FOLDER, "osd.0"), pid_of(FOLDER, "cloud")) as steps:
        with steps.turn():
            cloud.ok("POST" if body else "DELETE", path, body)
        steps.until(what, is_reached)
        kill(steps.client)
    yield
    run(LOLIGO, "up", "--dir", str(FOLDER))


def killed_in_each_stage():
    server = Server("killed")
    rollback = f"{server.snapshots}/{server.take('early')['id']}/rollback"
    server.act("os-stop", "SHUTOFF")
    root, _, volume = server.disks
    [root_begin, root_end, volume_end] = [mark(root, OFFSETS[0]), mark(root, OFFSETS[-1]), mark(volume, OFFSETS[-1])]

    points = {
        "one disk has its undo snapshot": lambda: UNDO in root.snapshots(),
        "a part of one disk is rolled back": lambda: (root_begin(), root_end()) == ("early", "late"),
        "one disk is rolled back, and another is not": lambda: (root_end(), volume_end()) == ("early", "late"),
        "one disk has lost its undo snapshot": lambda: volume_end() == "early" and UNDO not in root.snapshots(),
    }
    for what, is_reached in points.items():
        server.write("late")
        with killed_when(rollback, {"start": True}, what, is_reached):
            pass
        server.until("ACTIVE")
        server.expect("early")
        server.act("os-stop", "SHUTOFF")

    server.write("late")
    with killed_when(server.snapshots, {"snapshot": {"name": "late"}}, "one disk has it", lambda: len(root.snapshots()) > 1):
        pass
    server.until("SHUTOFF")
    same([len(disk.snapshots()) for disk in server.disks], [2, 2, 2])
    server.roll_back("early")
    server.roll_back("late")

    with killed_when(rollback.removesuffix("/rollback"), None, "one disk has lost it", lambda: len(root.snapshots()) < 2):
        pass
    server.until("SHUTOFF")
    wait("the RBD snapshots", lambda: [len(disk.snapshots()) for disk in server.disks], [1, 1, 1])
    server.expect("late")
    server.delete()


def a_disk_loses_its_snapshot():
    server = Server("damaged")
    before, halfway = server.take("before"), server.take("halfway")
    server.write("late")
    server.act("os-stop", "SHUTOFF")

    server.disks[1].remove_snapshot(f"snapshot-{before['id']}")
    has(snapshot("rollback", server.id, "before", "--start", code=1), "the disks stay as they were")
    server.expect("late")

    root_end = mark(server.disks[0], OFFSETS[-1])
    rollback = f"{server.snapshots}/{halfway['id']}/rollback"
    with killed_when(rollback, {"start": True}, "one disk is rolled back", lambda: root_end() == "halfway"):
        server.disks[2].remove_snapshot(f"snapshot-{halfway['disks'][2]['volume_snapshot_id']}")
    server.until("SHUTOFF")
    server.expect("late")
    has(snapshot("list", server.id), "has no snapshot snapshot-")

    # After a restore of the whole cloud, the records may be in a rollback of which the disks know nothing.
    rollback = f"{server.snapshots}/{server.take('again')['id']}/rollback"
    server.write("late")
    with killed_when(rollback, {"start": True}, "one disk is rolled back", lambda: root_end() == "again"):
        for disk in server.disks:
            with disk.open() as image:
                image.remove_snap(UNDO)
        server.write("restored")
    server.until("SHUTOFF")
    server.expect("restored")
    server.delete()


def a_volume_outlives_a_stuck_rollback():
    server = Server("stuck")
    rollback = f"{server.snapshots}/{server.take('early')['id']}/rollback"
    server.write("late")
    server.act("os-stop", "SHUTOFF")
    root, _, volume = server.disks
    volume_begin = mark(volume, OFFSETS[0])

    with killed_when(rollback, {"start": True}, "a part of the volume is rolled back", lambda: volume_begin() == "early"):
        same(volume.words(), {"early", "late"})
        rbd.RBD().rename(root.pool, root.name, "hidden")
    wait("the failure", lambda: "is not there" in snapshot("list", server.id), True)

    kill(pid_of(FOLDER, "cloud"))
    with cloud_past_its_timeouts(FOLDER):
        wait("the answer to the deletion", lambda: cloud.ask("DELETE", server.path)[0], 204)
        wait("the volume's content", volume.words, {"late"})
        wait("the undo snapshot", lambda: UNDO in volume.snapshots(), False)
        server.until("gone")
    cloud.until("volume", server.volume, "error")

    cloud.ok("DELETE", f"{server.volume_path}?cascade=true")
    cloud.until("volume", server.volume, "gone")


def new_flavor(gib):
    """Its root disk and its ephemeral disk have this size."""
    flavor = {"name": f"disk-{gib}", "ram": 64, "vcpus": 1, "disk": gib, "OS-FLV-EXT-DATA:ephemeral": gib}
    return cloud.ok("POST", "/compute/v2.1/flavors", {"flavor": flavor})["flavor"]["id"]


SHORT = [rollbacks_keep_all_snapshots]
LONG = [all_disks_are_of_one_instant, encrypted_and_shared_volumes, killed_in_each_stage, a_disk_loses_its_snapshot]
LONG += [a_volume_outlives_a_stuck_rollback, a_root_volume_whose_guest_must_be_frozen, disks_grow_move_and_are_restored]
CASES = {case.__name__: case for case in SHORT + LONG}

BARE = new_flavor(0)
SMALL = new_flavor(1)
LARGE = new_flavor(2)
IMAGE = volumes.upload("raw", b"x" * 4096)
cloud.ok("PUT", f"{volumes.root}/os-quota-sets/{cloud.project}", {"quota_set": {"snapshots": -1}})
began = time.monotonic()
for chosen in sys.argv[3:] or (CASES if os.environ.get("LOLIGO_LONG") else [case.__name__ for case in SHORT]):
    print(f"-- {time.monotonic() - began:.0f} s: {chosen.replace('_', ' ')}", flush=True)
    CASES[chosen]()
