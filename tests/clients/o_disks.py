"""Runs commands of the stock clients in one process, for o_disks.sh: CLOUD-FOLDER FOLDER."""

import atexit
import hashlib
import os
import re
import subprocess
import sys

import rados
from rbd import Image
from o_lib import get, ok, rbd, refused, run, same, say, until

from harness.trash import end_deferments

tmp = sys.argv[2]
GIB = 1 << 30
FEATURES = ["layering", "exclusive-lock", "object-map", "fast-diff", "deep-flatten"]
cluster = rados.Rados(conffile=os.environ["CEPH_CONF"])
cluster.connect()
atexit.register(cluster.shutdown)


def opened(image):
    """An image in stock's librbd."""
    pool, name = image.split("/")
    return Image(cluster.open_ioctx(pool), name)


def content(image, length):
    """Checksum of the first bytes of an image."""
    with opened(image) as image:
        return hashlib.sha512(image.read(0, length)).hexdigest()


def shape(image, object_mib, parent=None, features=FEATURES):
    """Compares what stock's `rbd` says of an image. (Clones of version 2 and their parents also have `operations`.)"""
    facts = rbd("info", image)
    same((facts["object_size"] >> 20, [f for f in facts["features"] if f != "operations"], facts["flags"]), (object_mib, features, []))
    same("{pool}/{image}@{snapshot}".format(**facts["parent"]) if "parent" in facts else None, parent)
    return facts


def snaps(image):
    return [(re.sub(r"\.snap\.[0-9.]+$", ".snap.TIME", s["name"]), s["protected"]) for s in rbd("snap", "ls", image)]


with open(f"{tmp}/file", "rb") as f:
    file = f.read()
wanted = hashlib.sha512(file).hexdigest()

say("an image goes in and comes out")
image = get(f"image create --disk-format raw --container-format bare --public --file {tmp}/file --property os_distro=debian disk")
image = until("image", image["id"], "active")
same((image["size"], image["os_hash_value"]), (len(file), wanted))
same(image["checksum"], hashlib.md5(file).hexdigest())
ok(f"image save --file {tmp}/back disk")
with open(f"{tmp}/back", "rb") as f:
    same(hashlib.sha512(f.read()).hexdigest(), wanted)

say("it lies in RBD as Glance leaves it")
same(shape(f"images/{image['id']}", 8)["size"], len(file))
same(snaps(f"images/{image['id']}"), [("snap", "true")])
same(content(f"images/{image['id']}", len(file)), wanted)

say("stage and import, as the glance command does it")
made = subprocess.run(
    ["glance", "image-create-via-import", "--disk-format", "raw", "--container-format", "bare", "--name", "second",
     "--import-method", "glance-direct"], stdin=open(f"{tmp}/file", "rb"), capture_output=True, text=True)
assert made.returncode == 0, made.stderr
until("image", "second", "active")

say("a volume of it shares its bytes")
volume = get("volume create --size 1 --image disk v")
same(until("volume", "v", "available")["bootable"], "true")
v = f"volumes/volume-{volume['id']}"
shape(v, 8, f"images/{image['id']}@snap")
same(content(f"volumes/volume-{volume['id']}", len(file)), wanted)

say("snapshots, clones, extending")
snapshot = get("volume snapshot create --volume v s")
until("snapshot", "s", "available")
get("volume create --snapshot s --size 2 of-snapshot")
get("volume create --source v of-volume")
clone = until("volume", "of-volume", "available")
of_snapshot = until("volume", "of-snapshot", "available")
same(shape(f"volumes/volume-{of_snapshot['id']}", 8, f"{v}@snapshot-{snapshot['id']}")["size"], 2 * GIB)
shape(f"volumes/volume-{clone['id']}", 8, f"{v}@volume-{clone['id']}.clone_snap")
same(content(f"volumes/volume-{clone['id']}", len(file)), wanted)
ok("volume set --size 3 of-volume")
until("volume", "of-volume", "available")
same(rbd("info", f"volumes/volume-{clone['id']}")["size"], 3 * GIB)
refused("volume delete v", "have snapshots|400")

say("backups: full, then the differences, then back")
ok("volume backup create --name full v")
full = until("backup", "full", "available")
# Stock's librbd writes, and has the volume open meanwhile.
with opened(v) as disk:
    disk.write(b"changed", 9 << 20)
    ok("volume backup create --incremental --name more v")
    backup = until("backup", "more", "available")
wanted = hashlib.sha512(file[:9 << 20] + b"changed" + file[(9 << 20) + 7:]).hexdigest()
same(backup["is_incremental"], True)
base = f"backups/volume-{volume['id']}.backup.{full['id']}"
shape(base, 4, features=FEATURES[:-1])
marks = [(f"backup.{b['id']}.snap.TIME", "false") for b in [full, backup]]
same(snaps(base), marks)
same(snaps(v), [(f"snapshot-{snapshot['id']}", "true"), (f"volume-{clone['id']}.clone_snap", "true"), marks[1]])
get("volume create --size 1 restored")
restored = until("volume", "restored", "available")
shape(f"volumes/volume-{restored['id']}", 4)
# (The stock command of Debian 12 fails behind its own success.)
run("volume backup restore --force more restored")
until("volume", "restored", "available")
same(content(f"volumes/volume-{restored['id']}", len(file)), wanted)
refused("volume backup delete full", "400|Incremental backups exist")

say("types, quotas, transfers")
get("volume type create --property volume_backend_name=ceph fast")
get("volume create --type fast --size 1 typed")
until("volume", "typed", "available")
refused("volume create --size 100000 large", "413|exceeds allowed gigabytes quota")
request = get("volume transfer request create typed")
ok(f"volume transfer request accept --auth-key {request['auth_key']} {request['id']}")

say("everything goes, whatever was made of what")
with cluster.open_ioctx("volumes") as pool:
    end_deferments(pool)
ok("image delete disk second")
ok("volume backup delete more")
until("backup", "more", "gone")
ok("volume backup delete full")
ok("volume snapshot delete s")
until("snapshot", "s", "gone")
names = "v of-snapshot of-volume restored typed"
ok(f"volume delete {names}")
for name in names.split():
    until("volume", name, "gone")
say("done")
