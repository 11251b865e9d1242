"""The steps of backends.sh: CLOUD-FOLDER STOCK-FOLDER FOLDER."""

import http.client
import json
import os
import re
import signal
import sys
from pathlib import Path

from o_http import IMAGES, same, wait
from o_lib import cloud, get, ok, refused, say, until
from storage import LOLIGO, Cluster, has, run

from harness.trash import end_deferments_in
from harness.volumes import Volumes

# All commands of this process share the client that the first one makes.
os.environ["OS_COMPUTE_API_VERSION"] = "2.79"
D, STOCK, T = map(Path, sys.argv[1:4])
own, stock, volumes = Cluster(f"{D}/ceph.conf"), Cluster(f"{STOCK}/ceph.conf"), Volumes(cloud)
PLACES = {"ceph": (own, "volumes"), "fast": (own, "fast"), "stock": (stock, "far")}
DATA = os.urandom(1 << 20) + bytes(9 << 20) + os.urandom(1 << 20)
FAST = ["fast", "--pool=fast", "--user=fast"]


def backend(*words, code=0):
    return run(LOLIGO, "cloud", "backend", *words, f"--dir={D}/cloud", code=code)


def states():
    return {s["Host"]: s["State"] for s in get("volume service list --service cinder-volume")}


def check(kind, volume, parent):
    """The volume is in its backend's pool and has DATA. It is a clone in the pool `parent`, or a copy."""
    cluster, pool = PLACES[kind]
    info = cluster.rbd("info", f"{pool}/volume-{volume}")
    same(info.get("parent", {}).get("pool"), parent)
    assert cluster.head(f"{pool}/volume-{volume}", len(DATA)) == DATA, f"FAILED: the bytes of {volume}"
    return info


def signal_stock(number):
    for name in ["mon.a", "0"]:
        os.kill(int((STOCK / f"{name}.pid").read_text()), number)


say("backends show as Cinder's")
wait("the services", states, {f"loligo@{name}": "up" for name in PLACES})
same(
    [pool["name"] for pool in cloud.ok("GET", f"{volumes.root}/scheduler-stats/get_pools")["pools"]],
    [f"loligo@{name}#{name}" for name in PLACES],
)
wait(
    "the room",
    lambda: all(b["capabilities"]["free_capacity_gb"] not in (0, "unknown") for b in json.loads(backend("list", "--json"))),
    True,
)
print(backend("list"), end="")
has(backend("check"), "all pools can be used")

say("a wrong pool, right or key is named, and changes nothing")
has(backend("add", "x", "--pool=none", code=1), "no pool none")
has(backend("add", "x", "--pool=fast", code=1), "client.cinder needs osd 'allow rwx pool=fast'")
has(backend("add", "x", "--pool=fast", "--user=nobody", code=1), "no keyring has the key of client.nobody")
(T / "wrong").write_text((T / "fast.keyring").read_text().replace("client.fast", "client.far"))
has(
    backend("add", "x", "--pool=far", "--user=far", f"--ceph-conf={stock.conf}", f"--keyring={T}/wrong", code=1),
    "permission denied",
)
same(len(states()), 3)

say("images, snapshots, clones and backups on each backend, and from one to another")
image, made = volumes.upload("data", DATA), {}
for kind, (_, pool) in PLACES.items():
    volume = made[kind] = volumes.create(kind, volume_type=kind, imageRef=image)
    same(until("volume", volume, "available")["os-vol-host-attr:host"], f"loligo@{kind}#{kind}")
    check(kind, volume, None if kind == "stock" else "images")
    check(kind, volumes.create("of a snapshot", snapshot_id=volumes.copy("snapshot", volume)), pool)
    check(kind, volumes.create("clone", source_volid=volume), pool)
for source, target in [("ceph", "stock"), ("stock", "fast"), ("fast", "ceph")]:
    check(target, volumes.create("copy", source_volid=made[source], volume_type=target), None)
    volumes.copy("backup", made[source])
    backup, empty = volumes.copy("backup", made[source], incremental=True), volumes.create("empty", volume_type=target)
    cloud.ok("POST", f"{volumes.root}/backups/{backup}/restore", {"restore": {"volume_id": empty}})
    check(target, until("volume", empty, "available")["id"], None)
cloud.ok("POST", f"{volumes.root}/volumes/{made['stock']}/action", {"os-volume_upload_image": {"image_name": "back"}})
assert (
    cloud.ask("GET", f"{IMAGES}/{until('image', 'back', 'active')['id']}/file", headers={"range": f"bytes=0-{len(DATA) - 1}"})[1]
    == DATA
)
has(backend("remove", "stock", code=1), "it has 5 volumes")

say("Cinder's options, changed while the cloud runs")
options = ["rbd_store_chunk_size=1", "rbd_flatten_volume_from_snapshot=true", "rbd_max_clone_depth=1"]
backend("add", *FAST, *[f"--set={option}" for option in options])
first = volumes.create("first", source_volid=made["fast"])
check("fast", first, "fast")
same(check("fast", volumes.create("second", source_volid=first), None)["order"], 20)
check("fast", volumes.create("flat", snapshot_id=volumes.copy("snapshot", first)), None)

say("a cluster that does not answer holds up only its own volumes")
backend("add", "stock", "--pool=far", "--user=far", f"--ceph-conf={stock.conf}", "--set=rados_connect_timeout=3")
signal_stock(signal.SIGSTOP)
waiting = [volumes.begin("waiting", volume_type="stock") for _ in range(66)]
check("fast", volumes.create("meanwhile", volume_type="fast", imageRef=volumes.upload("meanwhile", DATA)), "images")
volumes.copy("backup", first)
wait("the service", lambda: states()["loligo@stock"], "down")
same({cloud.find("volume", volume)["status"] for volume in waiting[:3]}, {"creating"})
refused(f"server create --volume {made['stock']} --flavor m1.tiny --network private none", "backend of volume .* is down")
signal_stock(signal.SIGCONT)
wait("the volumes", lambda: {v["status"] for v in cloud.all("volume")}, {"available"})
for volume in waiting:
    cloud.ok("DELETE", f"{volumes.root}/volumes/{volume}")

say("the keys are sealed, and the next leader has them")
keys = [re.search(r"key = (\S+)", (T / f"{user}.keyring").read_text())[1].encode() for user in ["fast", "far"]]
for path in [path for path in [*D.glob("cloud*/*"), *D.glob("agent*/*"), *D.glob("log/*")] if path.is_file()]:
    assert not any(key in path.read_bytes() for key in keys), f"FAILED: {path} has a key"
leader = re.search(r"^(\S+) +leader", run(LOLIGO, "cloud", "member", "list", f"--dir={D}/cloud"), re.M)[1]
os.kill(int((D / "run" / ("cloud.pid" if leader == "a" else f"cloud.{leader}.pid")).read_text()), signal.SIGKILL)


def answers():
    try:
        return cloud.ask("GET", f"{volumes.root}/types")[0] == 200
    except (OSError, http.client.HTTPException):
        return False


wait("the cloud", answers, True)
check("stock", volumes.create("later", volume_type="stock", imageRef=image), None)
run(LOLIGO, "up", f"--dir={D}")

say("a failed host is fenced in both clusters")
ADDRESS = os.environ["HOST_ADDRESS"]
hosts = [host["Hypervisor Hostname"] for host in get("hypervisor list")]
failing = json.loads((D / "cloud.json").read_text())["host"]
ok(f"server create --volume {made['stock']} --flavor m1.tiny --network private --host {failing} one")
server = until("server", "one", "ACTIVE")["id"]
os.kill(int((D / "run/agent.pid").read_text()), signal.SIGKILL)
agent = {
    "x-auth-token": (D / "agent/secret").read_text().strip(),
    "x-loligo-format-level": "65535",
    "content-type": "application/json",
}
same(cloud.ask("POST", f"/compute/agents/{failing}/ceph-addresses", json.dumps([ADDRESS]).encode(), agent)[0], 204)
ok(f"compute service set --down {failing} nova-compute")
same(
    cloud.ask("POST", f"/compute/v2.1/servers/{server}/action", {"evacuate": {}}, {"openstack-api-version": "compute 2.79"})[0],
    200,
)
assert until("server", server, "ACTIVE")["OS-EXT-SRV-ATTR:host"] in set(hosts) - {failing}
for cluster in [own, stock]:
    has(cluster.ceph("osd", "blocklist", "ls"), f"{ADDRESS}:0/0")

say("it returns, once the other cluster has a user that may lift its fence")
lifter = stock.ceph(
    "auth", "get-or-create", "client.lifter", "mon", 'profile rbd, allow command "osd blocklist" with blocklistop=rm'
)
(T / "both").write_text((T / "far.keyring").read_text() + lifter)
backend(
    "add", "stock", "--pool=far", "--user=far", f"--ceph-conf={stock.conf}", f"--keyring={T}/both", "--set=rbd_fence_user=lifter"
)
run(LOLIGO, "up", f"--dir={D}")
ok(f"compute service set --up {failing} nova-compute")

say("all is deleted, and the backends go")
for cluster, pool in PLACES.values():
    end_deferments_in(cluster.conf, pool)
ok("server delete --wait one")
for volume in cloud.all("volume"):
    if volume["status"] != "deleting":
        cloud.ok("DELETE", f"{volumes.root}/volumes/{volume['id']}?cascade=true")
wait("the volumes", lambda: cloud.all("volume"), [])
for cluster, pool in PLACES.values():
    wait(f"pool {pool}", lambda cluster=cluster, pool=pool: cluster.rbd("ls", pool) + cluster.rbd("trash", "ls", pool), [])
backend("remove", "fast")
for cluster in [stock, own]:
    wait("the fence", lambda cluster=cluster: f"{ADDRESS}:0/0" in cluster.ceph("osd", "blocklist", "ls"), False, limit=240)
backend("remove", "stock")
same(list(states()), ["loligo@ceph"])
