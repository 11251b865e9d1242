"""Snapshots of all disks of a server, and rollbacks, by `loligo snapshot`.

The long tests also kill the cloud in each stage, and change the disks in other ways meanwhile.
The hypervisor is a fake, so stock librbd writes and reads the disks in the guest's place.
"""

import json
import os
import signal
import threading
from contextlib import closing, suppress

import pytest
import rados
import rbd

from harness.cloud_disks import Image, Site
from harness.cluster import loligo, loligo_refuses
from harness.process import kill
from harness.volumes import cloud_past_its_timeouts, decrypt
from harness.wait import wait_for, wait_until

SERVERS = "/compute/v2.1/servers"
UNDO = "loligo-server.undo"
MIB = 1 << 20
GIB = 1 << 30
# The first and the last objects of a GiB. The cloud has fewer in flight than lie between them.
OFFSETS = [0, 512 * MIB, GIB - 8 * MIB]


class TwoHosts(Site):
    """Its steward is there for `backup check`. A flavor's id is the size of its root disk and of its ephemeral disk."""

    def __init__(self, cluster):
        super().__init__(cluster, "--hosts 2 --fake-vcpus 16 --steward")
        self.image = self.volumes.upload("raw", b"x" * 4096)
        for gib in range(3):
            flavor = {"id": f"{gib}G", "name": f"disk-{gib}", "ram": 64, "vcpus": 1, "disk": gib}
            self.post("/compute/v2.1/flavors", {"flavor": flavor | {"OS-FLV-EXT-DATA:ephemeral": gib}})

    def post(self, path, body, version="compute 2.87"):
        return super().post(path, body, version)

    def snapshot(self, *words):
        return loligo("snapshot --openrc", self.cluster.dir / "openrc", *words)

    def snapshot_refuses(self, pattern, *words):
        loligo_refuses(1, pattern, "snapshot --openrc", self.cluster.dir / "openrc", *words)

    def backup(self, *words):
        return loligo("backup -c", self.cluster.conf, *words)

    def killed_in(self, path, body, what, is_reached):
        """A request without a body is a deletion."""
        return self.killed_when(lambda: self.cloud.ok("POST" if body else "DELETE", path, body), what, is_reached)


class Disk(Image):
    def write(self, word):
        with self.open() as image:
            for offset in OFFSETS:
                image.write(f"{word} {self.name}".encode().ljust(4096), offset)

    def words(self):
        """What was written at each offset, if it was written to this disk."""
        with self.open(read_only=True) as image:
            return {image.read(offset, 4096).decode().strip("\0 ").removesuffix(f" {self.name}") for offset in OFFSETS}

    def remove_snapshot(self, name):
        """Behind the cloud's back."""
        with self.open() as image:
            image.unprotect_snap(name)
            image.remove_snap(name)

    def mark(self, offset):
        """The first word at an offset, as a function that reads it without opening the image."""
        with self.open(read_only=True) as image:
            name = f"{image.block_name_prefix()}.{offset // image.stat()['obj_size']:016x}"

        def read():
            with suppress(rados.ObjectNotFound):
                return self.pool.read(name, 16).split()[0].decode()

        return read


class Server:
    """It has a local root disk, an ephemeral disk and a volume."""

    def __init__(self, site, name, **volume_fields):
        self.site = site
        self.cloud = site.cloud
        new = {"name": name, "imageRef": site.image, "flavorRef": "1G", "networks": "none"}
        self.id = site.post(SERVERS, {"server": new})["server"]["id"]
        self.path = f"{SERVERS}/{self.id}"
        self.snapshots = f"/compute/servers/{self.id}/snapshots"
        self.until("ACTIVE")

        self.volume = site.volumes.create(name, **volume_fields)
        self.volume_path = f"{self.cloud.paths['volume']}/{self.volume}"
        self.attach(self.volume)

        ephemeral = next(image for image in rbd.RBD().list(site.pools["vms"]) if image.startswith(f"{self.id}_disk."))
        self.disks = [Disk(site, "vms", f"{self.id}_disk"), Disk(site, "vms", ephemeral)]
        self.disks.append(Disk(site, "volumes", f"volume-{self.volume}"))

    def until(self, status):
        return self.cloud.until("server", self.id, status)

    def act(self, action, status, **arguments):
        self.site.post(f"{self.path}/action", {action: arguments or None})
        self.until(status)

    def attach(self, volume):
        self.site.post(f"{self.path}/os-volume_attachments", {"volumeAttachment": {"volumeId": volume}})
        self.cloud.until("volume", volume, "in-use")

    def detach(self, volume):
        self.cloud.ok("DELETE", f"{self.path}/os-volume_attachments/{volume}")
        self.cloud.until("volume", volume, "available")

    def write(self, word):
        for disk in self.disks:
            disk.write(word)

    def expect(self, word):
        for disk in self.disks:
            assert disk.words() == {word}, disk.name
            assert UNDO not in disk.snapshots(), disk.name

    def snapshot_counts(self):
        return [len(disk.snapshots()) for disk in self.disks]

    def take(self, name):
        """Takes a snapshot of the disks with its name on them."""
        self.write(name)
        return json.loads(self.site.snapshot("create", self.id, name, "--json"))

    def rollback_path(self, snapshot):
        return f"{self.snapshots}/{snapshot['id']}/rollback"

    def roll_back(self, name, *flags):
        self.site.snapshot("rollback", self.id, name, "--stop", *flags)
        self.expect(name)

    def delete(self):
        self.cloud.ok("DELETE", self.path)
        self.until("gone")
        wait_for("the volume's snapshots", self.disks[2].snapshots, {})
        assert "agree" in self.site.backup("check")


@pytest.fixture(scope="module")
def site(module_cluster):
    with closing(TwoHosts(module_cluster)) as site:
        yield site


@pytest.fixture
def own_site(own_cluster):
    """For a test that adds a backend, to which other tests' volumes could go."""
    with closing(TwoHosts(own_cluster())) as site:
        yield site


def test_rollbacks_keep_all_snapshots(site):
    server = Server(site, "web.1")
    server.write("first")
    assert "of vda, vdb, vdc" in site.snapshot("create", "web.1", "first", "--description", "before it")
    server.take("second")
    server.write("latest")

    site.snapshot_refuses("has a snapshot of this name", "create", "web.1", "first")
    site.snapshot_refuses("Stop it first", "rollback", "web.1", "first")
    site.snapshot_refuses('no snapshot "third"', "rollback", "web.1", "third")
    site.snapshot_refuses('no server "web-1"', "list", "web-1")
    server.expect("latest")

    server.roll_back("first")
    server.until("SHUTOFF")
    server.roll_back("second", "--start")
    assert site.cloud.find("server", server.id)["status"] == "ACTIVE"
    assert "agree" in site.backup("check")

    assert "not changed: vdc" in site.snapshot("rollback", "web.1", "first", "--stop", "--exclude", "vdc")
    assert [disk.words() for disk in server.disks] == [{"first"}, {"first"}, {"second"}]

    site.snapshot("remove", "web.1", "second")
    server.roll_back("first")
    wait_for("the RBD snapshots", server.snapshot_counts, [1, 1, 1])
    assert "before it" in loligo("snapshot list web.1", env=site.cloud.openrc)
    assert [found["name"] for found in json.loads(site.snapshot("list", "web.1", "--json"))] == ["first"]

    assert [line for line in site.cluster.log("cloud.audit").splitlines() if '/rollback"' in line and '"web.1"' in line]
    server.delete()


@pytest.mark.long
def test_all_disks_are_of_one_instant(site):
    """The guest writes a number to each disk in turn. So no disk may be ahead of an earlier one, or far behind it."""
    server = Server(site, "busy")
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
        wait_until("the guest's first writes", has_begun.is_set)
        taken = [json.loads(site.snapshot("create", "busy", n, "--json")) for n in range(5)]
    finally:
        is_done.set()
        writer.join()

    for found in taken:
        numbers = []
        for disk, part in zip(server.disks, found["disks"], strict=True):
            with disk.open(snapshot=f"snapshot-{part['volume_snapshot_id'] or found['id']}", read_only=True) as image:
                numbers.append(int.from_bytes(image.read(0, 8), "big"))
        assert numbers[0] >= numbers[1] >= numbers[2] >= max(1, numbers[0] - 1)
    server.delete()


@pytest.mark.long
def test_encrypted_and_shared_volumes_are_rolled_back(site, tmp_path):
    volumes = site.volumes
    content = os.urandom(MIB)
    server = Server(site, "secret", volume_type=volumes.encrypted_type("luks"), imageRef=volumes.upload("plain", content))
    encrypted = server.disks[2]

    shared_type = {"name": "shared", "extra_specs": {"multiattach": "<is> True"}}
    site.post(f"{volumes.root}/types", {"volume_type": shared_type}, "volume 3.50")
    shared = volumes.create("shared", volume_type="shared")
    shared_disk = Disk(site, "volumes", f"volume-{shared}")
    server.attach(shared)

    shared_disk.write("early")
    site.snapshot("create", server.id, "early")
    shared_disk.write("late")
    with encrypted.open() as image:
        image.write(bytes(MIB), 4 * MIB)
    size = encrypted.size()

    other = Server(site, "other")
    other.attach(shared)
    wait_for("the attachments", lambda: len(site.cloud.find("volume", shared)["attachments"]), 2)
    site.snapshot_refuses("it is also attached elsewhere", "rollback", server.id, "early", "--stop")
    other.delete()
    site.snapshot("rollback", server.id, "early", "--stop", "--start")
    assert shared_disk.words() == {"early"}
    assert encrypted.size() == size

    server.detach(server.volume)
    passphrase = volumes.passphrase(server.volume, site.cloud.find("server", server.id), site.cluster.dir)
    assert decrypt(encrypted.read(0, 5 * MIB), passphrase, tmp_path) == content
    server.delete()


@pytest.mark.long
def test_the_cloud_is_killed_in_each_stage(site):
    server = Server(site, "killed")
    early = server.take("early")
    server.act("os-stop", "SHUTOFF")
    root, _, volume = server.disks
    root_begin = root.mark(OFFSETS[0])
    root_end = root.mark(OFFSETS[-1])
    volume_end = volume.mark(OFFSETS[-1])

    points = {
        "one disk has its undo snapshot": lambda: UNDO in root.snapshots(),
        "a part of one disk is rolled back": lambda: (root_begin(), root_end()) == ("early", "late"),
        "one disk is rolled back, and another is not": lambda: (root_end(), volume_end()) == ("early", "late"),
        "one disk has lost its undo snapshot": lambda: volume_end() == "early" and UNDO not in root.snapshots(),
    }
    for what, is_reached in points.items():
        server.write("late")
        with site.killed_in(server.rollback_path(early), {"start": True}, what, is_reached):
            pass
        server.until("ACTIVE")
        server.expect("early")
        server.act("os-stop", "SHUTOFF")

    server.write("late")
    with site.killed_in(server.snapshots, {"snapshot": {"name": "late"}}, "one disk has it", lambda: len(root.snapshots()) > 1):
        pass
    server.until("SHUTOFF")
    assert server.snapshot_counts() == [2, 2, 2]
    server.roll_back("early")
    server.roll_back("late")

    with site.killed_in(f"{server.snapshots}/{early['id']}", None, "one disk has lost it", lambda: len(root.snapshots()) < 2):
        pass
    server.until("SHUTOFF")
    wait_for("the RBD snapshots", server.snapshot_counts, [1, 1, 1])
    server.expect("late")
    server.delete()


@pytest.mark.long
def test_no_disk_is_rolled_back_if_one_loses_its_snapshot(site):
    server = Server(site, "damaged")
    before = server.take("before")
    halfway = server.take("halfway")
    server.write("late")
    server.act("os-stop", "SHUTOFF")

    server.disks[1].remove_snapshot(f"snapshot-{before['id']}")
    site.snapshot_refuses("the disks stay as they were", "rollback", server.id, "before", "--start")
    server.expect("late")

    root_end = server.disks[0].mark(OFFSETS[-1])
    rollback = server.rollback_path(halfway)
    with site.killed_in(rollback, {"start": True}, "one disk is rolled back", lambda: root_end() == "halfway"):
        server.disks[2].remove_snapshot(f"snapshot-{halfway['disks'][2]['volume_snapshot_id']}")
    server.until("SHUTOFF")
    server.expect("late")
    assert "has no snapshot snapshot-" in site.snapshot("list", server.id)

    # After a restore of the whole cloud, the records may be in a rollback of which the disks know nothing.
    rollback = server.rollback_path(server.take("again"))
    server.write("late")
    with site.killed_in(rollback, {"start": True}, "one disk is rolled back", lambda: root_end() == "again"):
        for disk in server.disks:
            with disk.open() as image:
                image.remove_snap(UNDO)
        server.write("restored")
    server.until("SHUTOFF")
    server.expect("restored")
    server.delete()


@pytest.mark.long
def test_a_volume_outlives_a_stuck_rollback(site):
    server = Server(site, "stuck")
    rollback = server.rollback_path(server.take("early"))
    server.write("late")
    server.act("os-stop", "SHUTOFF")
    root, _, volume = server.disks
    volume_begin = volume.mark(OFFSETS[0])

    with site.killed_in(rollback, {"start": True}, "a part of the volume is rolled back", lambda: volume_begin() == "early"):
        assert volume.words() == {"early", "late"}
        rbd.RBD().rename(root.pool, root.name, "hidden")
    wait_until("the failure", lambda: "is not there" in site.snapshot("list", server.id))

    kill(site.cluster.pid("cloud"))
    with cloud_past_its_timeouts(site.cluster.dir):
        wait_for("the answer to the deletion", lambda: site.cloud.ask("DELETE", server.path)[0], 204)
        wait_for("the volume's content", volume.words, {"late"})
        wait_until("the undo snapshot to go", lambda: UNDO not in volume.snapshots())
        server.until("gone")
    site.cloud.until("volume", server.volume, "error")

    site.cloud.ok("DELETE", f"{server.volume_path}?cascade=true")
    site.cloud.until("volume", server.volume, "gone")


@pytest.mark.long
def test_a_root_volume_whose_guest_must_be_frozen_has_snapshots_only_while_it_is_stopped(site):
    """The fake's guest agent answers, and freezes no file system."""
    cloud = site.cloud
    volume = site.volumes.create("root", imageRef=site.image)
    properties = {"hw_qemu_guest_agent": "true", "os_require_quiesce": "true"}
    site.post(f"{cloud.paths['volume']}/{volume}/action", {"os-set_image_metadata": {"metadata": properties}}, "volume 3.0")
    root = {"uuid": volume, "source_type": "volume", "destination_type": "volume", "boot_index": 0, "delete_on_termination": True}
    site.post(SERVERS, {"server": {"name": "db", "flavorRef": "0G", "networks": "none", "block_device_mapping_v2": [root]}})
    path = f"{SERVERS}/{cloud.until('server', 'db', 'ACTIVE')['id']}"
    disk = Disk(site, "volumes", f"volume-{volume}")

    site.snapshot_refuses("has not frozen it", "create", "db", "running")
    site.snapshot_refuses("status is error", "rollback", "db", "running", "--stop")
    site.snapshot("remove", "db", "running")
    wait_for("the RBD snapshots", disk.snapshots, {})

    site.post(f"{path}/action", {"os-stop": None})
    cloud.until("server", "db", "SHUTOFF")
    disk.write("stopped")
    site.snapshot("create", "db", "stopped")
    disk.write("late")
    site.snapshot("rollback", "db", "stopped")
    assert disk.words() == {"stopped"}

    cloud.ok("DELETE", path)
    cloud.until("volume", volume, "gone")
    assert "agree" in site.backup("check")


@pytest.mark.long
def test_snapshots_last_while_disks_grow_are_restored_and_move(own_site, tmp_path):
    site = own_site
    server = Server(site, "changing")
    early = server.take("early")

    site.post(f"{server.volume_path}/action", {"os-extend": {"new_size": 2}}, "volume 3.42")
    site.cloud.until("volume", server.volume, "in-use")
    server.act("resize", "VERIFY_RESIZE", flavorRef="2G")
    server.act("confirmResize", "ACTIVE")
    server.act("migrate", "VERIFY_RESIZE")
    server.act("confirmResize", "ACTIVE")
    with server.disks[2].open() as image:
        image.write(b"late", GIB)
    server.write("late")
    server.roll_back("early")
    assert [disk.size() for disk in server.disks] == [2 * GIB] * 3
    assert server.disks[2].read(GIB, 4) == bytes(4)

    server.write("saved")
    site.backup("store", "add", "local", "--url", tmp_path / "store", "--key-file", tmp_path / "store.key")
    site.backup("create", f"server:{server.id}")
    [backup] = json.loads(site.backup("list", "--json"))
    server.take("after the backup")
    site.backup("restore", backup["id"], "--in-place")
    server.expect("saved")
    server.roll_back("after the backup")

    # A rollback waits for a disk that somebody has open.
    with server.disks[2].open():
        site.post(server.rollback_path(early), {"stop": True})
        wait_until("the first undo snapshot", lambda: UNDO in server.disks[0].snapshots())
        loligo_refuses(1, "is being rolled back", "backup create", f"server:{server.id}")
    path = f"{server.snapshots}/{early['id']}"
    wait_for("the rollback", lambda: site.cloud.ok("GET", path)["snapshot"]["status"], "available")
    server.roll_back("early")

    site.add_backend("fast")
    site.post(f"{server.volume_path}/action", {"os-migrate_volume": {"host": "loligo@fast#fast"}}, "volume 3.42")
    wait_for("the move", lambda: site.cloud.find("volume", server.volume)["migration_status"], "success")
    [moved] = rbd.RBD().list(site.pools["fast"])
    former_name = server.disks[2].name
    server.disks[2] = Disk(site, "fast", moved)

    server.act("shelve", "SHELVED_OFFLOADED")
    site.snapshot("rollback", server.id, "after the backup")
    assert server.disks[0].words() == {"after the backup"}
    assert {word.removesuffix(f" {former_name}") for word in server.disks[2].words()} == {"after the backup"}

    server.take("in two pools")
    server.write("late")
    server.roll_back("in two pools")
    server.act("unshelve", "ACTIVE")
    assert "agree" in site.backup("check")


@pytest.mark.parametrize("must_freeze", [False, True])
@pytest.mark.parametrize("root", ["local", "volume"])
def test_an_image_asks_the_guests_agent_to_freeze_and_leaves_no_snapshot_behind(site, name, root, must_freeze):
    """The fake's guest agent answers, and freezes no file system."""
    cloud = site.cloud
    properties = {"hw_qemu_guest_agent": "true", "os_require_quiesce": str(must_freeze)}
    base = cloud.ok("POST", cloud.paths["image"], {"disk_format": "raw", "container_format": "bare"} | properties)["id"]
    cloud.ok("PUT", f"{cloud.paths['image']}/{base}/file", bytes(512))

    source = {"imageRef": base}
    if root == "volume":
        volume = site.volumes.create(name, imageRef=base)
        mapping = {"uuid": volume, "source_type": "volume", "destination_type": "volume", "boot_index": 0}
        source = {"block_device_mapping_v2": [mapping]}
    server = site.post(SERVERS, {"server": {"name": name, "flavorRef": "0G", "networks": "none"} | source})["server"]["id"]
    cloud.until("server", server, "ACTIVE")
    disk = Disk(site, "volumes", f"volume-{volume}") if root == "volume" else Disk(site, "vms", f"{server}_disk")
    with disk.open() as opened:
        opened.write(b"saved", 0)

    image = site.post(f"{SERVERS}/{server}/action", {"createImage": {"name": name}})["image_id"]
    cloud.until("server", server, "ACTIVE")
    cloud.until("image", image, "gone" if must_freeze else "active")
    action = cloud.ok("GET", f"{SERVERS}/{server}/os-instance-actions")["instanceActions"][0]
    assert (action["action"], action["message"]) == ("createImage", "Error" if must_freeze else None)

    wait_for("the RBD snapshots", lambda: len(disk.snapshots()), int(root == "volume" and not must_freeze))
    if root == "local" and not must_freeze:
        assert cloud.ok("GET", f"{cloud.paths['image']}/{image}/file").startswith(b"saved")
    cloud.ok("DELETE", f"{SERVERS}/{server}")
    cloud.until("server", server, "gone")


def test_a_reset_during_the_freeze_for_an_image_deletes_the_snapshots_of_its_volumes(site, name):
    cloud = site.cloud
    described = {"disk_format": "raw", "container_format": "bare", "hw_qemu_guest_agent": "true"}
    base = cloud.ok("POST", cloud.paths["image"], described)["id"]
    cloud.ok("PUT", f"{cloud.paths['image']}/{base}/file", bytes(512))

    volume = site.volumes.create(name, imageRef=base)
    mapping = {"uuid": volume, "source_type": "volume", "destination_type": "volume", "boot_index": 0}
    new = {"name": name, "flavorRef": "0G", "networks": "none", "block_device_mapping_v2": [mapping]}
    server = site.post(SERVERS, {"server": new})["server"]["id"]
    cloud.until("server", server, "ACTIVE")

    agents = [site.cluster.pid(daemon) for daemon in site.cluster.daemons() if daemon.startswith("agent")]
    for agent in agents:
        os.kill(agent, signal.SIGSTOP)
    try:
        image = site.post(f"{SERVERS}/{server}/action", {"createImage": {"name": name}})["image_id"]
        assert cloud.find("snapshot", f"snapshot for {name}")["status"] == "creating"
        site.post(f"{SERVERS}/{server}/action", {"os-resetState": {"state": "active"}})
    finally:
        for agent in agents:
            os.kill(agent, signal.SIGCONT)

    cloud.until("image", image, "gone")
    cloud.until("snapshot", f"snapshot for {name}", "gone")
    assert not Disk(site, "volumes", f"volume-{volume}").snapshots()
    cloud.ok("DELETE", f"{SERVERS}/{server}")
    cloud.until("server", server, "gone")
