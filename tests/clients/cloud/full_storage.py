"""Fills the OSDs below a cloud that has never deleted anything, and deletes through the API."""

import os
import subprocess
import sys

from o_http import IMAGES, Cloud, same, wait

cloud = Cloud(sys.argv[1])
FILE = os.urandom(4 << 20)


def loligo(*words):
    return subprocess.run([os.environ["LOLIGO"], *words], check=True, capture_output=True, text=True).stdout


def make(kind, **fields):
    return cloud.ok("POST", cloud.paths[kind], {kind: fields})[kind]["id"]


def upload(name):
    image = cloud.ok("POST", IMAGES, {"name": name, "disk_format": "raw", "container_format": "bare"})["id"]
    return image, cloud.ask("PUT", f"{IMAGES}/{image}/file", bytes(1024) + FILE)


def delete(kind, thing, pool):
    cloud.ok("DELETE", f"{cloud.paths[kind]}/{thing}")
    cloud.until(kind, thing, "gone")
    left = ("rbd", "ls", pool), ("rbd", "trash", "ls", "--all", pool)
    wait(f"the {kind}'s image in RBD", lambda: any(thing in loligo(*words) for words in left), False)


image, (status, _) = upload("kept")
same(status, 204)
flavor = cloud.ok("GET", "/compute/v2.1/flavors")["flavors"][0]["id"]
network = cloud.ok("GET", "/network/v2.0/networks?name=private")["networks"][0]["id"]
server = make("server", name="server", flavorRef=flavor, imageRef=image, networks=[{"uuid": network}])
volume = make("volume", size=1, imageRef=image)
cloud.until("volume", volume, "available")
snapshot = make("snapshot", volume_id=volume)
cloud.until("snapshot", snapshot, "available")
cloud.until("server", server, "ACTIVE")

# With a ratio of 1 the OSDs get full for real, and not only by the map.
loligo("ceph", "osd", "set-full-ratio", "1")
filler = [os.environ["LOLIGO"], "rados", "-p", "backups", "bench", "3600", "write", "--no-cleanup", "-b", "262144"]
with subprocess.Popen(filler, stdout=subprocess.DEVNULL) as filling:
    try:
        wait("a full pool", lambda: "POOL_FULL" in loligo("ceph", "health", "detail"), True)

        _, (status, said) = upload("refused")
        assert status == 503 and "the Ceph cluster is full" in str(said), f"FAILED: {status} {said}"
        same(cloud.ok("GET", f"{IMAGES}/{image}/file")[1024:], FILE)
        late = make("volume", size=1)
        delete("snapshot", snapshot, "volumes")
        delete("volume", volume, "volumes")
        delete("server", server, "vms")
        delete("image", image, "images")
    finally:
        filling.kill()

loligo("ceph", "osd", "pool", "rm", "backups", "backups", "--yes-i-really-really-mean-it")
cloud.until("volume", late, "available")
