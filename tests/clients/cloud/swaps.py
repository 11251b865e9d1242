"""The steps of swaps.sh: CLOUD-FOLDER. The guest only halts; QEMU's monitor writes to its disk."""

import atexit
import json
import subprocess
import sys

import rados
import rbd
from o_http import IMAGES, Cloud, same, wait

from harness.trash import end_deferments

MIB, GIB = 1 << 20, 1 << 30
HALT = b"\xfa\xf4\xeb\xfd".ljust(510, b"\0") + b"\x55\xaa"
# Where the volumes have data: the first byte of a MiB stands for all of it.
OFFSETS = [0, 5 * MIB, 100 * MIB, GIB - MIB]

cloud = Cloud(sys.argv[1])
cluster = rados.Rados(conffile=f"{sys.argv[1]}/ceph.conf")
cluster.connect()
atexit.register(cluster.shutdown)
POOLS = {"ceph": cluster.open_ioctx("volumes"), "fast": cluster.open_ioctx("fast")}
VOLUMES, SNAPSHOTS, SERVERS = (cloud.paths[kind] for kind in ["volume", "snapshot", "server"])


def create(backend, size=1, **fields):
    made = cloud.ok("POST", VOLUMES, {"volume": {"size": size, "volume_type": backend, **fields}})
    return cloud.until("volume", made["volume"]["id"], "available")["id"]


def snapshot(volume):
    made = cloud.ok("POST", SNAPSHOTS, {"snapshot": {"volume_id": volume, "force": True}})
    return cloud.until("snapshot", made["snapshot"]["id"], "available")["id"]


def action(volume, body):
    status, said = cloud.ask("POST", f"{VOLUMES}/{volume}/action", body, {"openstack-api-version": "volume 3.70"})
    assert status == 202, said


def place(volume):
    shown = cloud.find("volume", volume)
    return shown["os-vol-host-attr:host"].split("#")[1], f"volume-{shown['os-vol-mig-status-attr:name_id'] or volume}"


def image(volume, **how):
    backend, name = place(volume)
    return rbd.Image(POOLS[backend], name, **how)


def write(volume, *values):
    with image(volume) as disk:
        for at, value in zip(OFFSETS, values, strict=False):
            disk.write(bytes([value]) * MIB, at) if value else disk.discard(at - at % (4 * MIB), 4 * MIB)


def content(volume, of_snapshot=None):
    """The GiB of an image, and its value at each offset."""
    with image(volume, read_only=True, snapshot=of_snapshot and f"snapshot-{of_snapshot}") as disk:
        parts = [disk.read(at, MIB) for at in OFFSETS]
        same([part == part[:1] * MIB for part in parts], [True] * len(parts))
        return disk.size() // GIB, [part[0] for part in parts]


def move(volume, backend):
    action(volume, {"os-retype": {"new_type": backend, "migration_policy": "on-demand"}})
    wait("whether the move has ended", lambda: cloud.find("volume", volume)["migration_status"] in ("success", "error"), True)
    assert place(volume)[0] == backend, message(volume)


def message(volume):
    return str(cloud.ask("GET", f"/volume/v3/{cloud.project}/messages/{volume}")[1])


def check_one_image_each():
    def stored():
        listed = {(backend, name) for backend, io in POOLS.items() for name in rbd.RBD().list(io)}
        return listed | {(backend, entry["name"]) for backend, io in POOLS.items() for entry in rbd.RBD().trash_list(io)}

    wait("the set of images", stored, {place(volume["id"]) for volume in cloud.all("volume")})


def virsh(*words):
    return subprocess.run(["virsh", "-q", *words], check=True, capture_output=True, text=True).stdout.strip()


def guest_writes(index, value):
    wait("the guest's state", lambda: virsh("domstate", server), "running")
    for command in [f"write -P {value} {OFFSETS[index]} 1M", "flush"]:
        said = virsh("qemu-monitor-command", server, "--hmp", f'qemu-io -d scsi0-0-0-1 "{command}"')
        assert "rror" not in said, said


def guest_disk():
    """The image and the GiB that QEMU has."""
    devices = json.loads(virsh("qemu-monitor-command", server, '{"execute":"query-block"}'))["return"]
    [disk] = [device["inserted"]["image"] for device in devices if device["qdev"] == "scsi0-0-0-1"]
    return json.loads(disk["filename"].removeprefix("json:"))["file"]["image"], disk["virtual-size"] // GIB


def swap(old, new):
    cloud.ok("PUT", f"{SERVERS}/{server}/os-volume_attachments/{old}", {"volumeAttachment": {"volumeId": new}})


print("-- a free volume moves with snapshots of two sizes, one of them behind a revert", flush=True)
old = create("ceph")
write(old, 1, 1, 1)
first = snapshot(old)
write(old, 9, 0, 9, 9)
action(old, {"revert": {"snapshot_id": first}})
cloud.until("volume", old, "available")
end_deferments(POOLS["ceph"])
action(old, {"os-extend": {"new_size": 2}})
cloud.until("volume", old, "available")
write(old, 2, 0)
second = snapshot(old)
write(old, 3)
SAVED = {first: (1, [1, 1, 1, 0]), second: (2, [2, 0, 1, 0])}
move(old, "fast")
same(({id: content(old, id) for id in SAVED}, content(old)), (SAVED, (2, [3, 0, 1, 0])))
check_one_image_each()
clone = create("fast", snapshot_id=first)
same(content(clone), SAVED[first])
cloud.ok("DELETE", f"{VOLUMES}/{clone}")
cloud.until("volume", clone, "gone")

print("-- it moves back under QEMU, and what has become zeros since its last snapshot stays so", flush=True)
write(old, 3, 0, 0)
halt = cloud.ok("POST", IMAGES, {"name": "halt", "disk_format": "raw", "container_format": "bare", "hw_disk_bus": "scsi"})["id"]
cloud.ok("PUT", f"{IMAGES}/{halt}/file", HALT)
flavor = cloud.ok("POST", "/compute/v2.1/flavors", {"flavor": {"name": "halt", "ram": 64, "vcpus": 1, "disk": 1}})["flavor"]["id"]
body = {"server": {"name": "one", "imageRef": halt, "flavorRef": flavor, "networks": "none"}}
server = cloud.ask("POST", SERVERS, body, {"openstack-api-version": "compute 2.37"})[1]["server"]["id"]
cloud.until("server", server, "ACTIVE")
cloud.ok("POST", f"{SERVERS}/{server}/os-volume_attachments", {"volumeAttachment": {"volumeId": old}})
cloud.until("volume", old, "in-use")
guest_writes(0, 4)
move(old, "ceph")
guest_writes(1, 5)
same(({id: content(old, id) for id in SAVED}, content(old)), (SAVED, (2, [4, 5, 0, 0])))

print("-- a swap gives up for a snapshot that would be lost, and leaves the new volume as it was", flush=True)
new = create("fast", size=3)
write(new, 8, 8, 8, 8)
with image(new) as disk:
    disk.create_snap("mine")
swap(old, new)
cloud.until("volume", new, "available")
assert "snapshot mine" in message(old), message(old)
same((content(new), cloud.find("volume", old)["status"]), ((3, [8, 8, 8, 8]), "in-use"))
with image(new) as disk:
    disk.remove_snap("mine")

print("-- the running guest gets a larger volume in another pool, and keeps it across a hard reboot", flush=True)
swap(old, new)
cloud.until("volume", old, "available")
cloud.until("volume", new, "in-use")
wait("the guest's disk", guest_disk, (place(new)[1], 3))
guest_writes(3, 6)
same((content(old), content(new)), ((2, [4, 5, 0, 0]), (3, [4, 5, 0, 6])))
same({id: content(old, id) for id in SAVED}, SAVED)
cloud.ok("POST", f"{SERVERS}/{server}/action", {"reboot": {"type": "HARD"}})
cloud.until("server", server, "ACTIVE")
same(guest_disk(), (place(new)[1], 3))
check_one_image_each()
