"""Each member of a cloud of `loligo up` moves files and takes work for Ceph. A former leader is blocklisted."""

import copy
import json
import os
import pathlib
import signal
import socket
import subprocess
import sys

from o_http import IMAGES, Cloud, same, wait

D = pathlib.Path(sys.argv[1])
LOLIGO = os.environ["LOLIGO"]
DAEMONS = {"a": "cloud", "b": "cloud.b", "c": "cloud.c"}


def said(*words, check=True):
    return subprocess.run([LOLIGO, *words], check=check, stdout=subprocess.PIPE, text=True).stdout


def lines(check=True):
    listing = said("cloud", "member", "list", "--dir", D / "cloud", check=check)
    return [line.split() for line in listing.splitlines()[1:4]]


def at(address):
    member = copy.copy(shared)
    member.address = address
    return member


def is_listening(address):
    host, port = address.rsplit(":", 1)
    with socket.socket() as probe:
        return probe.connect_ex((host, int(port))) == 0


def make_volume(cloud, name):
    cloud.ok("POST", cloud.paths["volume"], {"volume": {"name": name, "size": 1}})
    cloud.until("volume", name, "available")


def upload(cloud, name, file):
    image = cloud.ok("POST", IMAGES, {"name": name, "disk_format": "raw", "container_format": "bare"})
    cloud.ok("PUT", f"{IMAGES}/{image['id']}/file", file)
    return image["id"]


shared = Cloud(D)
members = {name: at(address) for name, _, address, _ in lines()}
hosts = shared.ok("GET", "/compute/v2.1/os-hypervisors/detail")["hypervisors"]
same([(h["state"], h["vcpus"], h["memory_mb"]) for h in hosts], [("up", 48, 192 << 10)] * 3)

print("-- each member takes files, volumes and servers", flush=True)
file = bytes(1024) + os.urandom(100_000)
flavor = shared.ok("GET", "/compute/v2.1/flavors")["flavors"][0]["id"]
for name, member in members.items():
    image = upload(member, f"from-{name}", file)
    for other in members.values():
        same(other.ok("GET", f"{IMAGES}/{image}/file"), file)
    make_volume(member, f"at-{name}")
    server = {"name": f"at-{name}", "flavorRef": flavor, "imageRef": image, "networks": "none"}
    same(member.ask("POST", member.paths["server"], {"server": server}, {"openstack-api-version": "compute 2.37"})[0], 202)
    server = member.until("server", f"at-{name}", "ACTIVE")
    member.ok("POST", f"{member.paths['server']}/{server['id']}/action", {"os-getConsoleOutput": {}})

print("-- a leader that stands still is blocklisted before the next one works", flush=True)
leader = next(name for name, role, *_ in lines() if role == "leader")
client = (D / DAEMONS[leader] / "client.cinder.address").read_text()
pid = int((D / "run" / f"{DAEMONS[leader]}.pid").read_text())
other = next(member for name, member in members.items() if name != leader)
os.kill(pid, signal.SIGSTOP)
try:
    make_volume(other, "meanwhile")
    assert client in json.loads(said("ceph", "osd", "dump", "-f", "json"))["blocklist"]
finally:
    os.kill(pid, signal.SIGCONT)
# The command fails while the woken member knows no leader.
wait("the roles", lambda: sorted(role for _, role, *_ in lines(check=False)), ["follower", "follower", "leader"])
same(members[leader].ok("GET", f"{IMAGES}/{upload(members[leader], 'afterwards', file)}/file"), file)
# On one machine the new leader gets the shared port only when the woken one has closed it.
wait("the shared address", lambda: is_listening(shared.address), True)
make_volume(shared, "afterwards")
