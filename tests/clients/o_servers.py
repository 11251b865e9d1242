"""Runs commands of the stock clients in one process, for o_servers.sh: CLOUD-FOLDER LOLIGO FOLDER."""

import json
import os
import re
import signal
import subprocess
import sys
import time
import urllib.request

from o_lib import get, ok, rbd, refused, run, same, say, until

folder, loligo, tmp = sys.argv[1:4]
compute = os.environ["OS_AUTH_URL"].replace("/identity/v3", "/compute")


def start_agent():
    subprocess.run([loligo, "agent", "--dir", f"{tmp}/host", "--cloud", compute, "--host", "node", "--ceph-conf", f"{tmp}/ceph.conf", "--fake"], check=True)


def becomes(command, status, server="web"):
    ok(command)
    return until("server", server, status)


say("a host is let in")
head = {"x-auth-token": get("token issue")["id"], "content-type": "application/json"}
body = json.dumps({"agent": {"host": "node"}}).encode()
with urllib.request.urlopen(urllib.request.Request(f"{compute}/agents", body, head)) as answer:
    secret = json.load(answer)["agent"]["secret"]
os.makedirs(f"{tmp}/host")
with open(f"{tmp}/host/secret", "w") as f:
    f.write(secret)
start_agent()
for _ in range(60):
    if [s["State"] for s in get("compute service list")] == ["up"]:
        break
    time.sleep(0.5)
same([h["Hypervisor Hostname"] for h in get("hypervisor list")], ["node"])

say("all that a server needs")
image = get(f"image create --disk-format raw --container-format bare --file {tmp}/file disk")
until("image", "disk", "active")
get("flavor create --vcpus 1 --ram 64 --disk 1 small")
get("flavor create --vcpus 2 --ram 128 --disk 2 large")
get("flavor create --vcpus 1 --ram 1000000000 --disk 1 huge")
get("network create n")
get("subnet create --network n --subnet-range 10.9.0.0/24 s")
same("PRIVATE KEY" in ok("keypair create k"), True)

say("a server from an image")
made = get("server create --image disk --flavor small --network n --key-name k --property color=red web")
server = until("server", "web", "ACTIVE")
same(re.fullmatch(r"10\.9\.0\.\d+", server["addresses"]["n"][0]) is not None, True)
facts = rbd("info", f"vms/{made['id']}_disk")
same((facts["size"], facts["parent"]["pool"], facts["parent"]["image"]), (1 << 30, "images", image["id"]))

say("one that no host can take says why")
run("server create --image disk --flavor huge --network n none")
for _ in range(40):
    none = get("server show none")
    if none["status"] == "ERROR":
        break
    time.sleep(0.25)
same("No valid host was found" in json.dumps(none["fault"]), True)
ok("server delete none")

say("all that can be done to it")
becomes("server stop web", "SHUTOFF")
becomes("server start web", "ACTIVE")
becomes("server reboot --hard web", "ACTIVE")
becomes("server pause web", "PAUSED")
becomes("server unpause web", "ACTIVE")
becomes("server suspend web", "SUSPENDED")
becomes("server resume web", "ACTIVE")
becomes("server rebuild --image disk web", "ACTIVE")
becomes("server resize --flavor large web", "VERIFY_RESIZE")
same(rbd("info", f"vms/{made['id']}_disk")["size"], 2 << 30)
becomes("server resize revert web", "ACTIVE")
same(rbd("info", f"vms/{made['id']}_disk")["size"], 1 << 30)
becomes("server resize --flavor large web", "VERIFY_RESIZE")
becomes("server resize confirm web", "ACTIVE")
becomes("server shelve web", "SHELVED_OFFLOADED")
becomes("server unshelve web", "ACTIVE")
refused("server unpause web", "409|Cannot 'unpause'")

say("volumes and images")
get("volume create --size 1 v")
until("volume", "v", "available")
ok("server add volume web v")
until("volume", "v", "in-use")
ok("server remove volume web v")
until("volume", "v", "available")
ok("server image create --name copy web")
until("image", "copy", "active")
get("volume create --size 1 --image disk root")
until("volume", "root", "available")
get("server create --volume root --flavor small --network n booted")
until("server", "booted", "ACTIVE")

say("an agent that was dead hears what it missed")
with open(f"{tmp}/host/agent.pid") as f:
    os.kill(int(f.read()), signal.SIGKILL)
ok("server stop web")
start_agent()
until("server", "web", "SHUTOFF")

say("everything goes")
same(len(get("server list")), 2)
ok("server delete web booted")
for name in ["web", "booted"]:
    until("server", name, "gone")
until("volume", "root", "available")
same(get("port list --device-owner compute:nova"), [])
ok("volume delete v root")
for name in ["v", "root"]:
    until("volume", name, "gone")
ok("image delete disk copy")
say("done")
