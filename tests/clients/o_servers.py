"""Runs commands of the stock clients in one process, for o_servers.sh: CLOUD-FOLDER LOLIGO FOLDER."""

import contextlib
import json
import os
import re
import select
import signal
import subprocess
import sys
import time

import rados
import rbd as librbd
from o_lib import get, ok, rbd, refused, same, say, until

from harness.trash import end_deferments_in

folder, loligo, tmp = sys.argv[1:4]


def becomes(command, status, server="web"):
    ok(command)
    return until("server", server, status)


same([s["State"] for s in get("compute service list")], ["up"])
same(len(get("hypervisor list")), 1)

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
same(re.fullmatch(r"10\.9\.0\.\d+", server["addresses"]["n"][0]["addr"]) is not None, True)
facts = rbd("info", f"vms/{made['id']}_disk")
same((facts["size"], facts["parent"]["pool"], facts["parent"]["image"]), (1 << 30, "images", image["id"]))

say("one that no host can take says why")
ok("quota set --ram -1 admin")
ok("server create --image disk --flavor huge --network n none")
until("server", "none", "ERROR")
none = get("server show none")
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
end_deferments_in(os.environ["CEPH_CONF"], "vms")
becomes("server resize --flavor large web", "VERIFY_RESIZE")
becomes("server resize confirm web", "ACTIVE")
refused("server unpause web", "409|Cannot 'unpause'")

say("volumes and images")
get("volume create --size 1 v")
until("volume", "v", "available")
ok("server add volume web v")
until("volume", "v", "in-use")
ok("server remove volume web v")
until("volume", "v", "available")
# (A flavor without a disk takes the image's size. That keeps the copy small.)
get("flavor create --vcpus 1 --ram 64 --disk 0 bare")
get("server create --image disk --flavor bare --network n model")
until("server", "model", "ACTIVE")
ok("server image create --name copy model")
same(until("image", "copy", "active")["checksum"], until("image", "disk", "active")["checksum"])
becomes("server shelve model", "SHELVED_OFFLOADED", "model")
until("image", "model-shelved", "active")
ok(f"image save --file {tmp}/shelved model-shelved")
same(subprocess.run(["cmp", f"{tmp}/shelved", f"{tmp}/file"]).returncode, 0)
becomes("server unshelve model", "ACTIVE", "model")
ok("server backup create --name saved --type daily --rotate 1 model")
until("image", "saved", "active")
until("server", "model", "ACTIVE")
# Only a guest's agent can set its password.
refused("server set --password secret model", "hw_qemu_guest_agent")
ok("image set --property hw_qemu_guest_agent=yes copy")
becomes("server rebuild --image copy model", "ACTIVE", "model")
ok("server set --password secret model")
get("volume create --size 1 --image disk root")
until("volume", "root", "available")
get("server create --volume root --flavor small --network n booted")
until("server", "booted", "ACTIVE")

say("the guest of a silent host loses its volume before the volume is free")
with open(f"{folder}/run/agent.pid") as f:
    agent = os.pidfd_open(int(f.read()))
signal.pidfd_send_signal(agent, signal.SIGKILL)
select.select([agent], [], [])
service = "--os-compute-api-version 2.53 compute service set %s nova-compute" % get("compute service list")[0]["Host"]
root = "volume-" + get("volume show root")["id"]


def guest():
    """Opens the volume as QEMU does: by stock's librbd, with a connection of its own."""
    cluster = guests.enter_context(rados.Rados(conffile="", conf={"rbd_cache": "false"}))
    return guests.enter_context(librbd.Image(guests.enter_context(cluster.open_ioctx("volumes")), root))


def shut_out_for_long():
    listed = subprocess.run(["ceph", "osd", "blocklist", "ls"], check=True, capture_output=True, text=True).stdout
    later = time.strftime("%F", time.gmtime(time.time() + 300 * 86400))
    return sum(day > later for day in re.findall(r"\d{4}-\d\d-\d\d", listed))


before = shut_out_for_long()
# (A guest that is shut out cannot even close its image.)
with contextlib.suppress(librbd.ConnectionShutdown), contextlib.ExitStack() as guests:
    # This one loses its lock first, and with it its watch. That blocklists it only for an hour.
    unlocked = guest()
    unlocked.write(b"old", 0)
    writer, reader = guest(), guest()
    (owner,) = writer.lock_get_owners()
    writer.lock_break(owner["mode"], owner["owner"])
    writer.write(b"old", 0)
    ok(f"{service} --down")
    ok("server delete booted")
    until("volume", "root", "available")
    heir, failed = guest(), 0
    heir.write(b"new", 0)
    for old in [writer, reader, unlocked]:
        try:
            old.write(b"bad", 0)
        except librbd.Error:
            failed += 1
    found = heir.read(0, 3)
same((failed, found), (3, b"new"))
same(shut_out_for_long() - before, 3)
ok(f"{service} --up")

say("an agent that was dead hears what it missed")
ok("server stop web")
subprocess.run([loligo, "up", "--dir", folder], check=True, stdout=subprocess.DEVNULL)
until("server", "web", "SHUTOFF")

say("everything goes")
same(len(get("server list")), 2)
ok("server delete web model")
for name in ["web", "booted", "model"]:
    until("server", name, "gone")
until("volume", "root", "available")
same(get("port list --device-owner compute:nova"), [])
ok("volume delete v root")
for name in ["v", "root"]:
    until("volume", name, "gone")
ok("image delete disk copy saved")
say("done")
