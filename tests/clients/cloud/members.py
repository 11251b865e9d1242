"""Members in network namespaces: the leader loses its power under load; joining, leaving, backup, a lost majority.

The clients are in the namespace `wire`. Member N is at 192.0.2.N. There is no Ceph: see up_members.py for that.
"""

import http.client
import itertools
import json
import os
import shutil
import signal
import subprocess
import sys
import threading
import time

from lab_script import PATIENCE, say
from o_http import Cloud, openrc, same, wait

from harness.built import IS_LONG, LOLIGO
from harness.network_lab import inside, make_wire, plug, sh

T = sys.argv[1]
SHARED = "192.0.2.100"
ADDRESS = {name: f"192.0.2.{n}:5000" for n, name in enumerate("abcd", 1)}
REGIONS = "/identity/v3/regions"
running = {}


def operate(member, *words, fails=None):
    with inside(member):
        done = subprocess.run([LOLIGO, "cloud", *words, "--dir", f"{T}/{member}"], capture_output=True, text=True)
    if fails:
        assert done.returncode == 1 and fails in done.stderr, f"FAILED: {words}: {done}"
    else:
        assert done.returncode == 0, f"FAILED: {words}: {done.stderr}"
    return done.stdout


def roles(member):
    done = subprocess.run([LOLIGO, "cloud", "member", "list", "--dir", f"{T}/{member}"], capture_output=True, text=True)
    return {words[0]: words[1] for words in map(str.split, done.stdout.splitlines()[1:]) if len(words) == 4}


def settled(names):
    """Waits until these are the members and all are up, and gives the leader."""
    wanted = (sorted(names), ["follower"] * (len(names) - 1) + ["leader"])
    for name in names:
        wait(f"the members at {name}", lambda n=name: (sorted(seen := roles(n)), sorted(seen.values())), wanted)
    return next(name for name, role in roles(names[0]).items() if role == "leader")


def start(member, *flags):
    with inside(member):
        running[member] = subprocess.Popen([LOLIGO, "cloud", "-f", "--dir", f"{T}/{member}", *flags])


def kill(member):
    running[member].kill()
    running[member].wait()


def join(member, by):
    operate(by, "member", "add", member, ADDRESS[member], "--out", f"{T}/join")
    same(os.stat(f"{T}/join").st_mode & 0o777, 0o600)
    operate(member, "join", f"{T}/join")
    start(member)


def holders():
    return [name for name in ADDRESS if SHARED in sh(name, "ip -4 address")]


def ask(address, method, body=None, key="", timeout=30.0):
    connection = http.client.HTTPConnection(address, timeout=timeout)
    headers = {"x-auth-token": cloud.token, "content-type": "application/json"} | ({"idempotency-key": key} if key else {})
    try:
        connection.request(method, REGIONS, body and json.dumps(body), headers)
        answer = connection.getresponse()
        return answer.status, json.load(answer)
    except (OSError, http.client.HTTPException):
        return 503, None
    finally:
        connection.close()


def regions(address):
    """The descriptions of all regions, by their ids."""
    wait(f"the answer at {address}", lambda: ask(address, "GET")[0], 200)
    return {r["id"]: r["description"] for r in ask(address, "GET")[1]["regions"] if r["description"]}


class Load:
    """Clients that make regions at the shared address, and repeat each request until it is answered."""

    def __init__(self):
        self.acknowledged, self.times, self.failures, self.ends = {}, [], [], False
        self.threads = [threading.Thread(target=self.client, args=(n,), daemon=True) for n in range(4)]
        for thread in self.threads:
            thread.start()

    def client(self, number):
        for n in itertools.takewhile(lambda _: not self.ends, itertools.count()):
            name, status = f"{number}-{n}", 503
            while status == 503:
                time.sleep(0.02)
                status, said = ask(f"{SHARED}:5000", "POST", {"region": {"description": name}}, name, 0.3 * PATIENCE)
            if status != 201:
                return self.failures.append(said)
            self.acknowledged[said["region"]["id"]] = name
            self.times.append(time.monotonic())
        return None

    def goes_on(self):
        """Waits for further changes, and gives the longest pause since the last call."""
        before = len(self.times)
        wait("the load", lambda: self.failures or len(self.times) > before + 40, True)
        times, self.times = sorted(self.times), self.times[-1:]
        return max(b - a for a, b in itertools.pairwise(times))

    def stop(self):
        self.ends = True
        for thread in self.threads:
            thread.join()
        same(self.failures, [])
        return self.acknowledged


def host_follows():
    """Waits until the agent has heard of a new port, and reported it."""
    port = {"network_id": network["id"], "binding:host_id": "node", "device_owner": "compute:nova"}
    path = "/network/v2.0/ports/" + cloud.ok("POST", "/network/v2.0/ports", {"port": port})["port"]["id"]
    wait("the port", lambda: cloud.ok("GET", path)["port"]["status"], "ACTIVE")


make_wire()
for number, name in enumerate(ADDRESS, 1):
    plug(name, number)

say("one member grows to three, with a shared address")
os.mkdir(f"{T}/a")
with open(f"{T}/a/cloud.conf", "w") as options:
    options.write("[identity]\npassword_hash_rounds = 4\n")
start("a", "--listen", "0.0.0.0:5000")
settled("a")
operate("a", "member", "add", "b", "127.0.0.1:5000", "--out", f"{T}/join", "--own-address", ADDRESS["a"], fails="reach")
operate("a", "member", "add", "b", ADDRESS["a"], "--out", f"{T}/join", fails="in use")
operate("a", "address", "set", "203.0.113.1:5000", fails="no Ethernet interface")
operate("a", "address", "set", ADDRESS["a"], fails="permanent address")
join("b", by="a")
settled("ab")
join("c", by="b")
operate("b", "address", "set", f"{SHARED}:5000")
leader = settled("abc")
wait("the holders of the address", holders, [leader])
wait("the login's address", lambda: openrc(f"{T}/a")["OS_AUTH_URL"], f"http://{SHARED}:5000/identity/v3")
cloud = Cloud(f"{T}/a")

say("an agent that is told of the leader alone")
os.mkdir(f"{T}/node")
with open(f"{T}/node/secret", "w") as secret:
    secret.write(cloud.ok("POST", "/compute/agents", {"agent": {"host": "node"}})["agent"]["secret"])
agent = [LOLIGO, "agent", "-f", "--fake", "--dir", f"{T}/node", "--host", "node"]
agent += ["--cloud", f"http://{ADDRESS[leader]}/compute"]
running["node"] = subprocess.Popen(agent)
network = cloud.ok("POST", "/network/v2.0/networks", {"network": {}})["network"]
host_follows()

load = Load()
for fault in ["power", "freeze", "kill"] * 4 if IS_LONG else ["power"]:
    load.goes_on()
    began = time.monotonic()
    if fault == "power":
        # The cable goes first, so nobody is told that the process has ended.
        sh("wire", f"ip link set dev {leader} nomaster")
    running[leader].send_signal(signal.SIGSTOP if fault == "freeze" else signal.SIGKILL)
    pause = load.goes_on()
    host_follows()
    followed = time.monotonic() - began
    say(f"{fault} of the leader {leader}: changes paused for {pause:.2f} s, the agent followed after {followed:.2f} s")
    assert pause < 5 * PATIENCE, "FAILED: the pause is too long"
    wait("the old leader's address", lambda old=leader: old in holders(), False)
    if fault == "power":
        running["node"].kill()
        running["node"].wait()
        running["node"] = subprocess.Popen(agent)
        host_follows()
        sh("wire", f"ip link set dev {leader} master wire")
    if fault == "freeze":
        running[leader].send_signal(signal.SIGCONT)
    else:
        kill(leader)
        start(leader, *["--listen", "0.0.0.0:5000"] * (leader == "a"))
    leader = settled("abc")

say("the leader is removed, and another member joins")
stay = [name for name in "abc" if name != leader]
operate(leader, "member", "remove", leader, fails="one that stays")
operate(stay[0], "member", "remove", leader)
same(running[leader].wait(60), 1)
join("d", by=stay[1])
members = "".join(stay) + "d"
settled(members)
load.goes_on()
made = load.stop()
for name in members:
    same(sorted(regions(ADDRESS[name]).items() ^ made.items()), [])
say(f"each member has each of {len(made)} changes once")
operate(leader, "-f", fails="was removed from the cloud")
operate("d", "backup", f"{T}/backup")
same(os.stat(f"{T}/backup").st_mode & 0o777, 0o600)

say("the majority is lost")
later = cloud.ok("POST", REGIONS, {"region": {"description": "later"}})["region"]["id"]
operate("d", "recover", fails="stop it first")
kill("d")
operate("d", "recover", fails="answers at")
for name in stay:
    kill(name)
if IS_LONG:
    start("d")
    wait("the roles", lambda: set(roles("d").values()), {"unknown"})
    same(ask(ADDRESS["d"], "GET")[0], 503)
    operate("d", "backup", f"{T}/outdated", fails="no majority")
    kill("d")
operate("d", "recover")
start("d")
settled("d")
same(regions(f"{SHARED}:5000"), made | {later: "later"})
start(stay[0])
same(running[stay[0]].wait(60), 1)
shutil.rmtree(f"{T}/{stay[0]}")
join(stay[0], by="d")
settled(stay[0] + "d")
same(regions(ADDRESS[stay[0]]), made | {later: "later"})

say("everything is lost but the backup")
kill("d")
kill(stay[0])
operate("d", "restore", f"{T}/backup", fails="has a store already")
shutil.rmtree(f"{T}/d")
operate("d", "restore", f"{T}/join", fails="no backup")
operate("d", "restore", f"{T}/backup")
start("d", "--listen", ADDRESS["d"])
wait("the restored member", lambda: roles("d"), {"a": "leader"})
operate("d", "address", "set", f"{SHARED}:5000")
same(regions(f"{SHARED}:5000"), made)
host_follows()
say("ok")
