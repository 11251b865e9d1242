"""Runs commands of the stock clients in one process, for o_disks.sh: CLOUD-FOLDER LOLIGO FOLDER."""

import hashlib
import os
import re
import subprocess
import sys

from o_lib import get, ok, rbd, refused, run, same, say, until

folder, loligo, tmp = sys.argv[1:4]
GIB = 1 << 30


def content(image, length):
    """Checksum of the first bytes of an image in RBD, as stock's tool reads it."""
    export = subprocess.Popen(["rbd", "export", "--no-progress", image, "-"], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
    digest = hashlib.sha512(export.stdout.read(length))
    export.stdout.close()
    export.wait()
    return digest.hexdigest()


with open(f"{tmp}/file", "rb") as f:
    file = f.read()
wanted = hashlib.sha512(file).hexdigest()

say("an image goes in and comes out")
image = get(f"image create --disk-format raw --container-format bare --public --file {tmp}/file --property os_distro=debian disk")
image = until("image", image["id"], "active")
same((image["size"], image["properties"]["os_hash_value"]), (len(file), wanted))
same(image["checksum"], hashlib.md5(file).hexdigest())
ok(f"image save --file {tmp}/back disk")
with open(f"{tmp}/back", "rb") as f:
    same(hashlib.sha512(f.read()).hexdigest(), wanted)

say("it lies in RBD as Glance leaves it")
facts = rbd("info", f"images/{image['id']}")
same((facts["object_size"], facts["size"]), (8 << 20, len(file)))
same([(s["name"], s["protected"]) for s in rbd("snap", "ls", f"images/{image['id']}")], [("snap", "true")])
same(content(f"images/{image['id']}", len(file)), wanted)

say("stage and import, as the glance command does it")
env = {**os.environ}
made = subprocess.run(
    ["glance", "image-create-via-import", "--disk-format", "raw", "--container-format", "bare", "--name", "second",
     "--file", f"{tmp}/file", "--import-method", "glance-direct"], env=env, capture_output=True, text=True)
same(made.returncode, 0)
until("image", "second", "active")

say("a volume of it shares its bytes")
volume = get("volume create --size 1 --image disk v")
same(until("volume", "v", "available")["bootable"], "true")
parent = rbd("info", f"volumes/volume-{volume['id']}")["parent"]
same((parent["pool"], parent["image"], parent["snapshot"]), ("images", image["id"], "snap"))
same(content(f"volumes/volume-{volume['id']}", len(file)), wanted)

say("snapshots, clones, extending")
snapshot = get("volume snapshot create --volume v s")
until("volume snapshot", "s", "available")
get("volume create --snapshot s --size 2 of-snapshot")
get("volume create --source v of-volume")
clone = until("volume", "of-volume", "available")
same(until("volume", "of-snapshot", "available")["size"], 2)
same(content(f"volumes/volume-{clone['id']}", len(file)), wanted)
ok("volume set --size 3 of-volume")
until("volume", "of-volume", "available")
same(rbd("info", f"volumes/volume-{clone['id']}")["size"], 3 * GIB)
refused("volume delete v", "have snapshots|400")

say("backups: full, then the differences, then back")
ok("volume backup create --name full v")
until("volume backup", "full", "available")
ok("volume backup create --incremental --name more v")
backup = until("volume backup", "more", "available")
same(backup["is_incremental"], True)
bases = [name for name in rbd("ls", "backups")]
same(len(bases), 1)
same(re.fullmatch(rf"volume-{volume['id']}\.backup\.[0-9a-f-]+", bases[0]) is not None, True)
get("volume create --size 1 restored")
restored = until("volume", "restored", "available")
# (The stock command of Debian 12 fails behind its own success.)
run(f"volume backup restore more restored")
until("volume", "restored", "available")
same(content(f"volumes/volume-{restored['id']}", len(file)), wanted)
refused("volume backup delete full", "400|Incremental backups exist")

say("a cloud that is killed goes on")
get("volume create --size 1 --image disk killed")
with open(f"{folder}/cloud.pid") as f:
    os.kill(int(f.read()), 9)
subprocess.run([loligo, "cloud", "--dir", folder, "--listen", re.search(r"//([^/]+)/", os.environ["OS_AUTH_URL"])[1],
                "--ceph-conf", f"{tmp}/ceph.conf"], check=True)
until("volume", "killed", "available")

say("types, quotas, transfers")
get("volume type create --property volume_backend_name=ceph fast")
get("volume create --type fast --size 1 typed")
until("volume", "typed", "available")
refused("volume create --size 100000 large", "413|exceeds allowed gigabytes quota")
request = get("volume transfer request create typed")
ok(f"volume transfer request accept --auth-key {request['auth_key']} {request['id']}")

say("everything goes, whatever was made of what")
ok("image delete disk second")
ok("volume backup delete more")
until("volume backup", "more", "gone")
ok("volume backup delete full")
ok("volume snapshot delete s")
until("volume snapshot", "s", "gone")
for name in ["v", "of-snapshot", "of-volume", "restored", "killed", "typed"]:
    ok(f"volume delete {name}")
for name in ["v", "of-snapshot", "of-volume", "restored", "killed", "typed"]:
    until("volume", name, "gone")
say("done")
