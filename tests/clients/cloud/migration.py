"""Live and cold migration with stock's client, and a drain. A fake host copies 256 MiB a second."""

import os
import subprocess
import sys

from o_http import IMAGES, same, wait
from o_lib import cloud, get, ok, refused, say, until

# All commands of this process share the client that the first one makes.
os.environ["OS_COMPUTE_API_VERSION"] = "2.80"


def host_of(name):
    return until("server", name, "ACTIVE")["OS-EXT-SRV-ATTR:host"]


def newest(name):
    return get(f"server migration list --server {name}")[0]


def migrate(name, host):
    ok(f"server migrate --live-migration --host {host} {name}")
    return newest(name)["Id"]


def await_status(name, status):
    wait(f"the migration of {name}", lambda: newest(name)["Status"], status)


def operate(*words):
    command = [os.environ["LOLIGO"], "cloud", "host", *words, "--dir", f"{sys.argv[1]}/cloud"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    print(done.stdout + done.stderr, end="")
    return done.returncode, done.stdout + done.stderr


first, second, third = (h["Hypervisor Hostname"] for h in get("hypervisor list"))
image = cloud.ok("POST", IMAGES, {"name": "empty", "disk_format": "raw", "container_format": "bare"})
cloud.ok("PUT", f"{IMAGES}/{image['id']}/file", bytes(1 << 20))
ok("network create moving")
ok("subnet create --network moving --subnet-range 10.9.0.0/24 moving")
for flavor, mib in [("quick", 128), ("slow", 40960)]:
    ok(f"flavor create --ram {mib} --disk 1 {flavor}")
for name, flavor in [("large", "slow"), ("small", "quick"), ("stopped", "quick")]:
    ok(f"server create --image empty --flavor {flavor} --network moving --host {first} {name}")
    same(host_of(name), first)

say("live, to a host that the cloud chooses, and back")
ok("server migrate --live-migration --wait small")
assert host_of("small") != first
migrate("small", first)
same((host_of("small"), newest("small")["Status"]), (first, "completed"))
migrate("small", first)
same(newest("small")["Status"], "error")
subprocess.run(["openstack", "--os-compute-api-version=2.1", "server", "migrate", "--live-migration", "stopped"], check=True)
assert host_of("stopped") != first
migrate("stopped", first)
same(host_of("stopped"), first)

say("progress, and aborts")
running, queued = migrate("large", second), migrate("small", second)
wait("the copy", lambda: get(f"server migration show large {running}")["Memory Total Bytes"], 40 << 30)
same((get("server show large")["status"], newest("small")["Status"]), ("MIGRATING", "queued"))
refused("server reboot --hard large", "task_state migrating")
for name, number in [("small", queued), ("large", running)]:
    ok(f"server migration abort {name} {number}")
    await_status(name, "cancelled")
    same(host_of(name), first)

say("forced to complete")
running = migrate("large", third)
await_status("large", "running")
ok(f"server migration force complete large {running}")
same(host_of("large"), third)

say("cold")
ok(f"server migrate --host {second} small")
same(until("server", "small", "VERIFY_RESIZE")["OS-EXT-SRV-ATTR:host"], second)
ok("server migration revert small")
same((host_of("small"), newest("small")["Status"]), (first, "reverted"))

say("a drain")
ok("server stop stopped")
until("server", "stopped", "SHUTOFF")
ok("server set --state error small")
code, said = operate("drain", first)
assert code == 1 and "(stopped): moved to" in said and "(small): CANNOT MOVE" in said
ok("server set --state active small")
code, said = operate("drain", first)
assert code == 0 and "(small): moved to" in said
same(get(f"server list --host {first}"), [])
until("server", "stopped", "SHUTOFF")
same([s["Status"] for s in get(f"compute service list --host {first}")], ["disabled"])
same(operate("enable", first)[0], 0)
migrate("small", first)
same(host_of("small"), first)
code, said = operate("drain", "nowhere")
assert code == 1 and "There is no host nowhere" in said
