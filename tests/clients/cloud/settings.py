"""The steps of settings.sh: FOLDER."""

import os
import re
import sys
import xml.etree.ElementTree as ET
from pathlib import Path

from o_http import IMAGES, Cloud, same, wait
from storage import LOLIGO, Cluster, has, run

from harness.volumes import Volumes

D = Path(sys.argv[1])
ceph = Cluster(f"{D}/ceph/ceph.conf")
CLASSIC = (Path(__file__).parent / "support/openstack_on_ceph.conf").read_text().replace("/etc/ceph/ceph.conf", ceph.conf)
UUID = re.search(r"rbd_secret_uuid = (\S+)", CLASSIC)[1]
CHILDREN = "allow class-read object_prefix rbd_children"
DATA = os.urandom(1 << 20)
SERVERS = "/compute/v2.1/servers"


def say(what):
    print(f"-- {what}", flush=True)


def up(name):
    """Gives the cloud's administrator, and the address of its libvirt."""
    said = run(LOLIGO, "up", f"--dir={D}/{name}", "--cloud", f"--ceph-conf={ceph.conf}")
    return Cloud(D / name), re.search(r"virsh --connect '(.*)' list", said)[1]


def up_with(name, conf):
    """The same for a new cloud without images, which is given this cloud.conf."""
    cloud, _ = up(name)
    tiny = cloud.find("image", "tiny")["id"]
    cloud.ok("DELETE", f"{IMAGES}/{tiny}")
    (D / name / "cloud/cloud.conf").write_text(conf)
    wait("the first image", lambda: tiny in ceph.rbd("ls", "images"), False)
    run(LOLIGO, "down", f"--dir={D}/{name}")
    return up(name)


def backend(name, *words, code=0):
    return run(LOLIGO, "cloud", "backend", *words, f"--dir={D}/{name}/cloud", code=code)


def boot(cloud, image, volume):
    """A server with a local disk of an image, and a volume."""
    flavor = cloud.ok("GET", "/compute/v2.1/flavors")["flavors"][0]["id"]
    network = cloud.ok("GET", "/network/v2.0/networks?name=private")["networks"][0]["id"]
    disk = {"uuid": volume, "source_type": "volume", "destination_type": "volume", "boot_index": -1}
    body = {
        "name": "one",
        "imageRef": image,
        "flavorRef": flavor,
        "networks": [{"uuid": network}],
        "block_device_mapping_v2": [disk],
    }
    return cloud.until("server", cloud.ok("POST", SERVERS, {"server": body})["server"]["id"], "ACTIVE")["id"]


def disks(uri, server):
    """Of each disk of the running domain: pool, user, secret, cache and discard."""
    found = ET.fromstring(run("virsh", "-c", uri, "dumpxml", server)).iterfind("devices/disk[@device='disk']")
    fields = [("source", "name"), (".//auth", "username"), (".//secret", "uuid"), ("driver", "cache"), ("driver", "discard")]
    return [[disk.find(element).get(name).split("/")[0] for element, name in fields] for disk in found]


say("the classic sections and rights")
for pool in ["volumes", "images", "vms"]:
    ceph.ceph("osd", "pool", "create", pool, "8")
ceph.ceph(
    "auth",
    "get-or-create",
    "client.cinder",
    "mon",
    "allow r",
    "osd",
    f"{CHILDREN}, allow rwx pool=volumes, allow rwx pool=vms, allow rx pool=images",
)
ceph.ceph("auth", "get-or-create", "client.glance", "mon", "allow r", "osd", f"{CHILDREN}, allow rwx pool=images")
cloud, uri = up_with("classic", CLASSIC)
volumes = Volumes(cloud)
for key in ["[DEFAULT] glance_api_version", "[libvirt] live_migration_flag"]:
    has((D / "classic/log/cloud.log").read_text(), f"{key} means nothing here")

say("images, volumes, snapshots, clones and servers work")
image = volumes.upload("data", DATA)
has(cloud.ok("GET", f"{IMAGES}/{image}")["direct_url"], f"/images/{image}/snap")
same(ceph.rbd("info", f"images/{image}")["order"], 23)
volume = volumes.create("one", imageRef=image)
info = ceph.rbd("info", f"volumes/volume-{volume}")
same((info["order"], info["parent"]["pool"]), (23, "images"))
same(ceph.rbd("info", f"volumes/volume-{volumes.create('empty')}")["order"], 22)
children = [
    volumes.create("of a snapshot", snapshot_id=volumes.copy("snapshot", volume)),
    volumes.create("clone", source_volid=volume),
]
same([ceph.head(f"volumes/volume-{child}", len(DATA)) == DATA for child in children], [True, True])
cloud.ok("POST", f"{volumes.root}/volumes/{children[0]}/action", {"os-extend": {"new_size": 2}})
cloud.until("volume", children[0], "available")
server = boot(cloud, image, volume)
same(disks(uri, server), [[pool, "cinder", UUID, "writeback", "unmap"] for pool in ["vms", "volumes"]])
attachment = {"attachment": {"volume_uuid": children[1], "connector": {"host": "elsewhere"}}}
attachment = cloud.ask("POST", f"{volumes.root}/attachments", attachment, {"openstack-api-version": "volume 3.44"})[1][
    "attachment"
]
same(attachment["connection_info"]["secret_uuid"], UUID)

say("backups and fences name the rights that they lack")
findings = backend("classic", "check", code=1)
has(findings, "error: backups: client.cinder needs osd 'allow rwx pool=backups'")
has(findings, "client.cinder needs mon 'profile rbd' to fence a host")
backup = cloud.ok("POST", cloud.paths["backup"], {"backup": {"volume_id": children[0]}})["backup"]["id"]
volumes.await_message(backup, "client.cinder needs osd 'allow rwx pool=backups'")
cloud.ok("DELETE", f"{volumes.root}/volumes/{volumes.create('gone', imageRef=image)}")
wait("the trash", lambda: (cloud.find("volume", "gone")["status"], ceph.rbd("trash", "ls", "volumes")), ("gone", []))

say("other modes reach a guest at its next start, and a restart of the cloud keeps them")
(D / "nova.conf").write_text("[libvirt]\ndisk_cachemodes = network=none\nhw_disk_discard = ignore\n")
backend("classic", "apply", f"{D}/nova.conf")
run("virsh", "-c", uri, "destroy", server)
cloud.until("server", server, "SHUTOFF")
run(LOLIGO, "down", f"--dir={D}/classic")
cloud, uri = up("classic")
cloud.ok("POST", f"{SERVERS}/{server}/action", {"os-start": None})
cloud.until("server", server, "ACTIVE")
same([disk[3:] for disk in disks(uri, server)], [["none", "ignore"], ["none", "unmap"]])
run("virsh", "-c", uri, "destroy", server)
run(LOLIGO, "down", f"--dir={D}/classic")

say("other pools and users for Glance, Cinder, its backups and Nova")
for name in "gcbn":
    ceph.ceph("osd", "pool", "create", name, "8")
    keyring = ceph.ceph("auth", "get-or-create", f"client.{name}", "mon", "profile rbd", "osd", f"profile rbd pool={name}")
    (D / f"client.{name}.keyring").write_text(keyring)
conf = D / "users.conf"
conf.write_text(re.sub(r"(?m)^\s*keyring.*$", f"keyring = {D}/$name.keyring", Path(ceph.conf).read_text()))
RENAMED = f"""
[DEFAULT]
show_image_direct_url = False
enabled_backends = one
backup_ceph_pool = b
backup_ceph_user = b
backup_ceph_conf = {conf}
[one]
rbd_pool = c
rbd_user = c
rbd_ceph_conf = {conf}
[glance_store]
rbd_store_pool = g
rbd_store_user = g
rbd_store_ceph_conf = {conf}
rbd_store_chunk_size = 2
[libvirt]
images_rbd_pool = n
rbd_user = n
images_rbd_ceph_conf = {conf}
"""
cloud, uri = up_with("renamed", RENAMED)
volumes = Volumes(cloud)
has((D / "renamed/log/cloud.log").read_text(), "copies of images, not clones: client.c needs osd 'allow rx pool=g'")
image = volumes.upload("data", DATA)
same(("direct_url" in cloud.ok("GET", f"{IMAGES}/{image}"), ceph.rbd("info", f"g/{image}")["order"]), (False, 21))
volume = volumes.create("one", imageRef=image)
backup = volumes.copy("backup", volume)
server = boot(cloud, image, volume)
found = disks(uri, server)
same(([disk[:2] for disk in found], len({disk[2] for disk in found})), ([["n", "n"], ["c", "c"]], 2))
for name in [f"c/volume-{volume}", f"n/{server}_disk", f"b/volume-{volume}.backup.{backup}"]:
    assert ceph.head(name, len(DATA)) == DATA, f"FAILED: the bytes of {name}"
(D / "glance.conf").write_text("[glance_store]\nrbd_store_pool = images\n")
has(backend("renamed", "apply", f"{D}/glance.conf", code=1), "The pool of images stays g")
cloud.ok("DELETE", f"{SERVERS}/{server}")
wait("the host's secrets", lambda: [disk[2] for disk in found if disk[2] in run("virsh", "-c", uri, "secret-list")], [])

say("members that join with a copy of cloud.conf do not take a later command back")
backend("renamed", "add", "one", "--pool=c", "--user=c", "--set=volume_backend_name=later")
run(LOLIGO, "up", f"--dir={D}/renamed", "--cloud", "--members=3")
for member in ["cloud", "cloud.b", "cloud.c"]:
    has(run(LOLIGO, "cloud", "backend", "list", f"--dir={D}/renamed/{member}"), "later")
    assert "no majority" not in (D / f"renamed/log/{member}.log").read_text(), f"FAILED: {member} has not read its cloud.conf"
