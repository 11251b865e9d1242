"""What encrypted, reimaged and imported volumes hold. QEMU decrypts them with the key that their host gets."""

import base64
import json
import pathlib
import sys
import uuid

from o_http import IMAGES, Cloud, same
from storage import Cluster, run

from harness.volumes import Volumes, decrypt

FOLDER, WORK = map(pathlib.Path, sys.argv[1:])
MIB, GIB, HEADER = 1 << 20, 1 << 30, 4 << 20
MARK = b"in the clear...."
# With holes, which must read as zeros, and with an end inside of an object.
FIRST = MARK * 4096 + bytes(9 * MIB) + MARK * 4096
SECOND = MARK[::-1] * 4096 + bytes(5 * MIB) + b"end." * 128

cloud, ceph = Cloud(FOLDER), Cluster(str(FOLDER / "ceph.conf"))
volumes = Volumes(cloud)
root = volumes.root


def act(volume, action, **arguments):
    status, said = cloud.ask(
        "POST", f"{root}/volumes/{volume}/action", {action: arguments}, {"openstack-api-version": "volume 3.70"}
    )
    assert status == 202, f"FAILED: {action}: {status} {said}"
    cloud.until("volume", volume, "available")


def restore(backup, **target):
    volume = cloud.ok("POST", f"{root}/backups/{backup}/restore", {"restore": target})["restore"]["volume_id"]
    return cloud.until("volume", volume, "available")["id"]


def check(volume, data, gib=1):
    image = f"volumes/volume-{volume}"
    same(ceph.rbd("info", image)["size"], gib * GIB + HEADER)
    stored = ceph.head(image, HEADER + 16 * MIB)
    assert stored.startswith(b"LUKS\xba\xbe\0\1") and MARK not in stored and MARK[::-1] not in stored, f"FAILED: {image} is plain"
    plain = decrypt(stored, volumes.passphrase(volume, server, FOLDER), WORK)
    assert plain.startswith(data), f"FAILED: {image} has other data"


first, second = volumes.upload("first", FIRST), volumes.upload("second", SECOND)
(WORK / "first").write_bytes(FIRST)
run("qemu-img", "convert", "-c", "-f", "raw", "-O", "qcow2", f"{WORK}/first", f"{WORK}/packed")
packed = cloud.ok("POST", IMAGES, {"name": "packed", "disk_format": "qcow2", "container_format": "bare"})["id"]
cloud.ok("PUT", f"{IMAGES}/{packed}/file", (WORK / "packed").read_bytes())

# A clone is reimaged: nothing of its parent shows, and its snapshot stays.
plain = volumes.create("plain", imageRef=first)
before = volumes.copy("snapshot", plain)
act(plain, "os-reimage", image_id=second)
assert ceph.head(f"volumes/volume-{plain}", 12 * MIB) == SECOND.ljust(12 * MIB, b"\0")
assert ceph.head(f"volumes/volume-{plain}@snapshot-{before}", len(FIRST)) == FIRST

# An imported record outlives the one that it was exported from. Without the snapshot's name it is as Cinder's.
backup = volumes.copy("backup", plain)
exported = cloud.ok("GET", f"{root}/backups/{backup}/export_record")["backup-record"]
record = json.loads(base64.b64decode(exported["backup_url"]))


def import_record(**changes):
    url = base64.b64encode(json.dumps({**record, **changes}).encode()).decode()
    return cloud.ask("POST", f"{root}/backups/import_record", {"backup-record": {**exported, "backup_url": url}})[0]


twin = str(uuid.uuid4())
same([import_record(), import_record(id=twin, driver_info={}), import_record(id=twin)], [400, 400, 201])
cloud.ok("DELETE", f"{root}/backups/{backup}")
same(import_record(driver_info={}), 201)
cloud.ok("DELETE", f"{root}/backups/{twin}")
assert ceph.head(f"volumes/volume-{restore(backup)}", len(SECOND)) == SECOND
cloud.ok("DELETE", f"{root}/backups/{backup}")
cloud.until("backup", backup, "gone")
same(ceph.rbd("ls", "backups"), [])

luks = volumes.encrypted_type("luks")
flavor = cloud.ok("GET", "/compute/v2.1/flavors")["flavors"][0]["id"]
network = cloud.ok("GET", "/network/v2.0/networks?name=private")["networks"][0]["id"]
cloud.ok(
    "POST",
    "/compute/v2.1/servers",
    {"server": {"name": "s", "imageRef": first, "flavorRef": flavor, "networks": [{"uuid": network}]}},
)
server = cloud.until("server", "s", "ACTIVE")

empty, secret = volumes.create("empty", volume_type=luks), volumes.create("secret", volume_type=luks, imageRef=first)
check(empty, b"")
check(secret, FIRST)
check(volumes.create("unpacked", volume_type=luks, imageRef=packed), FIRST)
snapshot, full = volumes.copy("snapshot", secret), volumes.copy("backup", secret)
clone = volumes.create("clone", snapshot_id=snapshot, size=2)
check(clone, FIRST, gib=2)
act(clone, "os-reimage", image_id=second)
check(clone, SECOND, gib=2)
act(secret, "os-reimage", image_id=second)
incremental = volumes.copy("backup", secret, incremental=True)
act(secret, "revert", snapshot_id=snapshot)
check(secret, FIRST)
act(secret, "os-extend", new_size=2)
check(volumes.create("copy", source_volid=secret, size=2), FIRST, gib=2)
check(restore(full), FIRST)
check(restore(incremental, volume_id=empty), SECOND)
