"""One backup is restored several times, beside former members that are paused, that run, and that start late."""

import atexit
import contextlib
import copy
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
from pathlib import Path

from o_http import LIMIT, Cloud, same, wait

T = Path(sys.argv[1])
D = T / "c"
BACKUP = T / "cloud.backup"
WITH_STORAGE = ["--ceph-conf", D / "cloud/ceph.conf"]
LOLIGO = os.environ["LOLIGO"]


def say(text):
    print(f"-- {text}", flush=True)


def loligo(*words, fails=None):
    done = subprocess.run([LOLIGO, *words], capture_output=True, text=True, timeout=LIMIT, check=False)
    is_expected = done.returncode == 1 and fails in done.stderr if fails else done.returncode == 0
    assert is_expected, f"FAILED: {done}"
    return done.stdout


def pid(daemon):
    return int((D / f"run/{daemon}.pid").read_text())


def status(daemon):
    lines = subprocess.run([LOLIGO, "status", "--dir", D], capture_output=True, text=True, check=False).stdout
    return next(line.split()[1] for line in lines.splitlines() if line.split()[0] == daemon)


@contextlib.contextmanager
def paused(*daemons):
    pids = [pid(daemon) for daemon in daemons]
    try:
        for one in pids:
            os.kill(one, signal.SIGSTOP)
        yield
    finally:
        for one in pids:
            os.kill(one, signal.SIGCONT)


def roles():
    lines = loligo("cloud", "member", "list", "--dir", D).splitlines()[1:]
    return {line.split()[0]: line.split()[1] for line in lines if not line.startswith("shared")}


def free_address():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return f"127.0.0.1:{listener.getsockname()[1]}"


class Member:
    """The only member of a cloud in $T/NAME."""

    def __init__(self, name, address, flags):
        self.out = T / f"{name}.out"
        with self.out.open("w") as out:
            command = [LOLIGO, "cloud", "-d", "--dir", T / name, "--listen", address, *flags]
            self.process = subprocess.Popen(command, stdout=out, stderr=out)
        atexit.register(self.process.kill)
        self.api = copy.copy(cloud)
        self.api.address = address
        wait(f"the start of {name}", lambda: "the cloud is at" in self.out.read_text(), True)

    def stop(self):
        self.process.terminate()
        same(self.process.wait(LIMIT), 0)

    def is_superseded(self):
        same(self.process.wait(LIMIT), 1)
        assert "this member is superseded" in self.out.read_text()


def make_volume(api, name):
    api.ok("POST", api.paths["volume"], {"volume": {"name": name, "size": 1}})
    return api.until("volume", name, "available")["id"]


def run_server(api, name):
    flavor = api.ok("GET", "/compute/v2.1/flavors")["flavors"][0]["id"]
    server = {"name": name, "flavorRef": flavor, "imageRef": image, "networks": "none"}
    same(api.ask("POST", api.paths["server"], {"server": server}, {"openstack-api-version": "compute 2.37"})[0], 202)
    server = api.until("server", name, "ACTIVE")
    # Another restore would give its domain's name to a new server.
    api.ok("DELETE", f"{api.paths['server']}/{server['id']}")
    api.until("server", name, "gone")


def up_replaces_former_members():
    loligo("up", "--dir", D, fails=f"rm -r {D}/cloud.b {D}/cloud.c")
    same([status("cloud.b"), status("cloud.c")], ["stopped"] * 2)
    shutil.rmtree(D / "cloud.b")
    shutil.rmtree(D / "cloud.c")
    loligo("up", "--dir", D)
    wait("the roles", lambda: sorted(roles().values()), ["follower", "follower", "leader"])


cloud = Cloud(D)
kept = make_volume(cloud, "kept")
image = cloud.ok("POST", cloud.paths["image"], {"name": "i", "disk_format": "raw", "container_format": "bare"})["id"]
cloud.ok("PUT", f"{cloud.paths['image']}/{image}/file", bytes(4096))
loligo("cloud", "backup", BACKUP, "--dir", D)
loligo("cloud", "--dir", D, fails=f"its cloud is in {D}/cloud")

say("a leader is paused in the middle of a deletion, and its cloud is restored elsewhere")
daemons = {"a": "cloud", "b": "cloud.b", "c": "cloud.c"}
leader = next(daemons[name] for name, role in roles().items() if role == "leader")
late, follower = (daemon for daemon in daemons.values() if daemon != leader)
os.kill(pid(late), signal.SIGKILL)
with contextlib.ExitStack() as former_members:
    with paused("osd.0"):
        cloud.ok("DELETE", f"{cloud.paths['volume']}/{kept}")
        same(cloud.find("volume", kept)["status"], "deleting")
        former_members.enter_context(paused(leader, follower))
    clients = {file.read_text() for file in (D / leader).glob("client.*.address")}
    same(len(clients), 2)
    assert "fences all former members" in loligo("cloud", "restore", BACKUP, "--dir", T / "first")
    first = Member("first", free_address(), WITH_STORAGE)
    make_volume(first.api, "of-first")
    blocklist = json.loads(loligo("ceph", "osd", "dump", "-f", "json"))["blocklist"]
    same(clients - set(blocklist), set())

say("the former members wake up, change nothing, and stop")
for daemon in leader, follower:
    wait(daemon, lambda daemon=daemon: status(daemon), "stopped")
    assert "this member is superseded" in (D / f"log/{daemon}.log").read_text()
assert f"volume-{kept}" in loligo("rbd", "ls", "volumes").split()

say("one that starts late stops, too, and then also without the storage")
loligo("cloud", "-f", "--dir", D / late, *WITH_STORAGE, fails="has taken the storage over")
loligo("cloud", "-f", "--dir", D / late, fails="has taken the storage over")

say("the same backup is restored again, at the address that the agent knows")
loligo("cloud", "restore", BACKUP, "--dir", T / "second")
second = Member("second", cloud.address, WITH_STORAGE)
first.is_superseded()
run_server(second.api, "of-second")
second.stop()

say("the agent does not obey a former cloud that knows nothing of its successor")
(T / "first/superseded").unlink()
first = Member("first", cloud.address, [])
wait("the agent's refusal", lambda: "is not obeyed" in (D / "log/agent.log").read_text(), True)
first.stop()

say("`recover --force` takes storage and hosts back")
loligo("cloud", "-f", "--dir", T / "first", "--listen", cloud.address, *WITH_STORAGE, fails="is superseded")
loligo("cloud", "recover", "--dir", T / "first", fails="is superseded")
second = Member("second", free_address(), WITH_STORAGE)
loligo("cloud", "recover", "--force", "--dir", T / "first")
first = Member("first", cloud.address, WITH_STORAGE)
second.is_superseded()
run_server(first.api, "of-first")
first.stop()

say("after a restore, `up` starts no former member")
loligo("down", "--dir", D)
(D / "cloud").rename(D / "cloud.old")
loligo("cloud", "restore", BACKUP, "--dir", D)
up_replaces_former_members()
same([volume["name"] for volume in cloud.all("volume")], ["kept"])

say("nor after a recovery; and the lost majority cannot form a second cloud")
loligo("down", "--dir", D)
loligo("cloud", "recover", "--dir", D)
shutil.copytree(D / "cloud.b", T / "lost", ignore=shutil.ignore_patterns("*.asok"))
up_replaces_former_members()
make_volume(cloud, "recovered")
loligo("down", "--dir", D)
# The storage alone, so that no member can tell the lost one.
(D / "cloud.json").rename(T / "cloud.json")
shutil.rmtree(D / "agent")
loligo("up", "--dir", D)
loligo("cloud", "-f", "--dir", T / "lost", *WITH_STORAGE, fails="has taken the storage over")
