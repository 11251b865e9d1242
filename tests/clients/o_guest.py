"""The steps of o_guest.sh: CLOUD-FOLDER LOLIGO FOLDER."""

import json
import os
import socket
import subprocess
import sys
import time
import urllib.parse

from o_lib import get, ok, rbd, run, same, say, until

from harness.trash import end_deferments_in

folder, loligo, tmp = sys.argv[1:4]
with open(f"{folder}/cloud.json") as f:
    settings = json.load(f)
tag, gateway = settings["tag"], settings["public"].split("/")[0]
POOLS = ["images", "volumes", "vms", "backups"]


def works(line):
    return subprocess.run(line, shell=True, capture_output=True).returncode == 0


def sh(line):
    done = subprocess.run(line, shell=True, capture_output=True, text=True)
    if done.returncode:
        sys.exit(f"FAILED: {line}: {done.stdout}{done.stderr}")
    return done.stdout.strip()


def wait(what, is_true):
    end = time.time() + 150
    while not is_true():
        if time.time() > end:
            sys.exit(f"FAILED: it never came true that {what}")
        time.sleep(0.5)


def ssh(command):
    options = "-o BatchMode=yes -o ConnectTimeout=30 -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null"
    return f"ssh -n -F none {options} -i {tmp}/key root@{address} '{command}'"


def booted(server):
    """Waits for the guest, and gives its console. The client is slow, so the wait reads the host's file."""
    wait("the guest is ready", lambda: works(f"grep -q 'is ready' {folder}/agent/servers/{server}/console.log"))
    return ok(f"console log show {server}")


def has(text, part):
    if part not in text:
        sys.exit(f"FAILED: {part!r} is not in {text!r}")


def first_mib(image):
    """The checksum of an image's first 8 MiB, as stock's rbd reads them."""
    return sh(f"rbd export --no-progress {image} - | head -c 8M | md5sum")


def guest_reads(disk):
    return sh(ssh(f"dd if=/dev/{disk} bs=1M count=8 iflag=direct | md5sum"))


def screen(url, path, headers=""):
    """Asks the screens' server. Gives the status, and the connection behind the answer's head."""
    line = socket.create_connection((url.hostname, url.port), 60).makefile("rwb")
    line.write(f"GET {path} HTTP/1.1\r\nHost: {url.netloc}\r\n{headers}\r\n".encode())
    line.flush()
    status = int(line.readline().split()[1])
    while line.readline().strip():
        pass
    return status, line


def traces(words):
    """The lines about this machine's networks that have one of these words."""
    return [line for line in sh("ip -o link; ip netns; nft list ruleset").splitlines() if any(w in line for w in words)]


say("an image, a volume of it, a server of that")
sh(f"ssh-keygen -q -t ed25519 -N '' -f {tmp}/key")
ok(f"keypair create --public-key {tmp}/key.pub key")
ok(f"image save --file {tmp}/disk tiny")
image = get(f"image create --disk-format raw --file {tmp}/disk mine")["id"]
root = get("volume create --image mine --size 1 root")["id"]
data = get("volume create --size 1 data")["id"]
until("volume", root, "available")
with open(f"{tmp}/script", "w") as f:
    f.write("#!/bin/sh\necho the script has run\n")
common = f"--flavor m1.tiny --network private --key-name key --user-data {tmp}/script"
one = get(f"server create --volume root --security-group ssh {common} one")["id"]
address = get("floating ip create public")["floating_ip_address"]
until("server", one, "ACTIVE")
ok(f"server add floating ip one {address}")
facts = rbd("info", f"volumes/volume-{root}")
same([facts["parent"][key] for key in ["pool", "image", "snapshot"]], ["images", image, "snap"])
same(facts["features"][:5], ["layering", "exclusive-lock", "object-map", "fast-diff", "deep-flatten"])

say("the console shows the boot; the floating address answers ping and ssh")
console = booted(one)
for part in ["Linux", "from 169.254.169.254", "the script has run", "one is ready"]:
    has(console, part)
sh(f"ping -c 1 -w 30 {address}")
same(sh(ssh("echo kept >letter; hostname")), "one")
sh(ssh(f"ping -c 1 -W 30 {gateway}"))
with socket.create_server((gateway, 0)) as service:
    same(works(ssh(f"nc -w 2 {gateway} {service.getsockname()[1]} -e true")), False)

say("a browser sees the screen with its token, and with no other")
url = urllib.parse.urlsplit(get("console url show one")["url"])
same(screen(url, url.path)[0], 200)
same(screen(url, "/../../../../secret")[0], 404)
upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n"
status, line = screen(url, "/" + urllib.parse.parse_qs(url.query)["path"][0], upgrade)
same((status, line.read(14)), (101, b"\x82\x0cRFB 003.008\n"))
line.write(b"\x82\x8c\0\0\0\0RFB 003.008\n")
line.flush()
same(line.read(4), b"\x82\x02\x01\x01")
same(screen(url, f"/?token={one}", upgrade)[0], 403)
# QEMU itself asks for no token, so other users of the host must not reach it.
kind, path = sh(f"virsh domdisplay {one}").split("://")
seen_by_qemu = "/proc/%s/root" % sh(f"pgrep -f 'uui[d] {one}'")
same((kind, os.stat(seen_by_qemu + os.path.dirname(path)).st_mode & 0o007), ("vnc+unix", 0))

say("the guest writes to a second volume; snapshot and backups are made while it runs")
ok("server add volume one data")
until("volume", data, "in-use")
wait("the guest sees the volume", lambda: works(ssh("test -b /dev/vdb")))
same(sh(ssh("cat /sys/block/vdb/serial")), data[:20])
sh(ssh("dd if=/dev/urandom of=/dev/vdb bs=1M count=8 conv=fsync"))
first = guest_reads("vdb")
snapshot = get("volume snapshot create --force --volume data snap")["id"]
until("snapshot", snapshot, "available")
ok("volume backup create --force --name full data")
until("backup", "full", "available")
sh(ssh("dd if=/dev/urandom of=/dev/vdb bs=1M seek=5 count=1 conv=fsync"))
second = guest_reads("vdb")
same(first == second, False)
ok("volume backup create --force --incremental --name more data")
same(until("backup", "more", "available")["is_incremental"], True)
same(first_mib(f"volumes/volume-{data}@snapshot-{snapshot}"), first)
same(first_mib(f"volumes/volume-{data}"), second)

say("each backup comes back as it was")
ok("server remove volume one data")
until("volume", data, "available")
for backup, wanted in [("full", first), ("more", second)]:
    # Debian 12's client fails on the answer of every cloud, after the request has succeeded.
    code, said = run(f"volume backup restore --force {backup} data")
    same(code == 0 or "cannot unpack" in said or said, True)
    until("volume", data, "available")
    same(first_mib(f"volumes/volume-{data}"), wanted)

say("stop and start; a second server boots from the image, with a config drive")
ok("server stop one")
until("server", one, "SHUTOFF")
same(sh(f"virsh domstate --reason {one}"), "shut off (shutdown)")
ok("server add volume one data")
until("volume", data, "in-use")
ok("server start one")
two = get(f"server create --image mine --use-config-drive {common} two")["id"]
until("server", one, "ACTIVE")
neighbour = until("server", two, "ACTIVE")["addresses"]["private"][0]["addr"]
booted(one)
same((sh(ssh("cat letter")), guest_reads("vdb")), ("kept", second))
for part in ["from the config drive", "the script has run", "two is ready"]:
    has(booted(two), part)
same(sorted(rbd("ls", "vms")), [f"{two}_disk", f"{two}_disk.config"])

say("a security group keeps the neighbour out until it has a rule")
same(works(ssh(f"ping -c 1 -W 2 {neighbour}")), False)
ok("security group rule create --protocol icmp --remote-group ssh default")
wait("the neighbour answers", lambda: works(ssh(f"ping -c 1 -W 2 {neighbour}")))
ports = [port["ID"][:11] for port in get("port list --device-owner compute:nova")]
same(len(ports) == 2 and all(traces([port]) for port in ports), True)
ok("server delete two")
until("server", two, "gone")

say("`down` ends the server and leaves nothing on the machine; `up` brings it back")
sh(ssh("echo not synced >letter"))
sh(f"{loligo} down --dir {folder}")
same(traces([tag, *ports]), [])
same(works(f"grep -qs '[{one[0]}]{one[1:]}' /proc/[0-9]*/cmdline"), False)
os.remove(f"{folder}/agent/servers/{one}/console.log")
sh(f"{loligo} up --dir {folder}")
booted(one)
same((sh(ssh("cat letter")), guest_reads("vdb")), ("not synced", second))
until("server", one, "ACTIVE")

say("everything goes")
end_deferments_in(os.environ["CEPH_CONF"], "volumes")
ok(f"floating ip delete {address}")
for kind, name in [("server", one), ("volume backup", "more"), ("volume backup", "full"), ("volume snapshot", snapshot)]:
    ok(f"{kind} delete {name}")
    until(kind.split()[-1], name, "gone")
ok("volume delete root data")
ok("image delete mine tiny")
for pool in POOLS:
    wait(f"pool {pool} is empty", lambda: not rbd("ls", pool) and not rbd("trash", "ls", pool))
same([domain for domain in sh("virsh list --all --uuid").split() if domain in (one, two)], [])
wait("the ports have left the machine", lambda: not traces(ports))
wait("the consoles are gone", lambda: not os.listdir(f"{folder}/agent/servers"))
