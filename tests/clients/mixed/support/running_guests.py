"""See upgrade_guests.sh: running_guests.py DIR

One ssh connection leads through a floating address to the guest `front`, and one TCP connection from there to an
echo on `back`. Both last for the whole upgrade. No rule of `front` lets the echo's replies in.
"""

import base64
import json
import os
import select
import signal
import subprocess
import sys
from pathlib import Path

from o_http import LIMIT, Cloud, same, wait

LOLIGO = os.environ["LOLIGO"]
COMPUTE, NETWORK = "/compute/v2.1", "/network/v2.0"
folder = Path(sys.argv[1])
cloud = Cloud(folder)
settings = json.loads((folder / "cloud.json").read_text())


def make(root, kind, **fields):
    return cloud.ok("POST", f"{root}/{kind.replace('_', '-')}s", {kind: fields})[kind]


def allow(port, number):
    rule = {"direction": "ingress", "protocol": "tcp", "port_range_min": number, "port_range_max": number}
    make(NETWORK, "security_group_rule", security_group_id=port["security_groups"][0], **rule)


def named(root, kind, name):
    return next(thing["id"] for thing in cloud.ok("GET", f"{root}/{kind}s")[f"{kind}s"] if thing["name"] == name)


def new_server(name, open_port, script=""):
    """Gives its port."""
    group = make(NETWORK, "security_group", name=name)["id"]
    port = make(NETWORK, "port", network_id=private, security_groups=[group])
    allow(port, open_port)
    user_data = base64.b64encode(f"#!/bin/sh\n{script}\n".encode()).decode()
    server = {"name": name, "imageRef": image, "flavorRef": flavor, "key_name": "key", "user_data": user_data}
    make(COMPUTE, "server", networks=[{"port": port["id"]}], **server)
    return port


def ssh(line):
    options = ["BatchMode=yes", "StrictHostKeyChecking=no", "UserKnownHostsFile=/dev/null", "LogLevel=QUIET"]
    return ["ssh", "-F", "none", *(f"-o{option}" for option in options), "-i", folder / "key", f"root@{floating}", line]


def on_front(line):
    done = subprocess.run(ssh(line), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True, timeout=LIMIT, check=False)
    return done.stdout.strip()


def reaches_sshd_of_back():
    said = on_front(f"exec 2>/dev/null; sleep 3 | timeout 3 nc {back_address} 22 | head -c 4; echo end")
    assert said.endswith("end"), "FAILED: front takes no new connection"
    return said.startswith("SSH-")


def check(step):
    line = f"{step}\n".encode()
    held.stdin.write(line)
    assert select.select([held.stdout], [], [], LIMIT)[0], f"FAILED: no echo after {step}"
    same(held.stdout.readline(), line)
    assert not reaches_sshd_of_back(), f"FAILED: a closed port is open after {step}"
    print(f"-- traffic passes after {step}", flush=True)


def upgrade(daemon):
    pid_file = folder / f"run/{daemon}.pid"
    pid = int(pid_file.read_text())
    process = os.pidfd_open(pid)
    os.kill(pid, signal.SIGTERM)
    assert select.select([process], [], [], LIMIT)[0], f"FAILED: {daemon} does not end"

    subprocess.run([LOLIGO, "up", "--dir", folder], check=True, stdout=subprocess.DEVNULL)
    assert os.path.samefile(f"/proc/{int(pid_file.read_text())}/exe", LOLIGO), daemon


def is_tracked_in_new_tables():
    """The tables of both IP versions have the port, and that of IPv4 has the connection to the echo."""

    def table(suffix):
        line = ["nft", "list", "table", "bridge", f"{settings['tag']}-{suffix}"]
        return subprocess.run(line, capture_output=True, text=True, check=False).stdout

    return f"known6-from-lot-{front['id'][:11]}" in table("flows6") and f"{back_address} . 80 " in table("flows")


subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", folder / "key"], check=True)
cloud.ok("POST", f"{COMPUTE}/os-keypairs", {"keypair": {"name": "key", "public_key": (folder / "key.pub").read_text()}})

image = cloud.find("image", "tiny")["id"]
flavor = named(COMPUTE, "flavor", "m1.tiny")
public = named(NETWORK, "network", "public")
private = named(NETWORK, "network", "private")
front = new_server("front", 22)
back = new_server("back", 80, "nc -l -p 80 -e cat &")
back_address = back["fixed_ips"][0]["ip_address"]
floating = make(NETWORK, "floatingip", floating_network_id=public, port_id=front["id"])["floating_ip_address"]
for name in ["front", "back"]:
    console = folder / f"agent/servers/{cloud.until('server', name, 'ACTIVE')['id']}/console.log"
    wait(f"the start of {name}", lambda console=console: b"is ready" in console.read_bytes(), True, 400)
wait("ssh", lambda: on_front("hostname"), "front")

# The echo takes only one connection, so an answer also shows that neither guest has restarted.
with subprocess.Popen(ssh(f"nc {back_address} 80"), stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as held:
    try:
        check("the start")
        for daemon in ["mon.a", "osd.0", "cloud", "agent"]:
            upgrade(daemon)
            check(f"the upgrade of {daemon}")
        wait("the connection in the new tables", is_tracked_in_new_tables, True)

        finalize = [LOLIGO, "finalize", "--dir", folder]
        wait("finalizing", lambda: subprocess.run(finalize, check=False).returncode, 0)
        check("finalizing")
    finally:
        held.kill()

same(on_front("echo written >/root/file && sync && echo 3 >/proc/sys/vm/drop_caches && cat /root/file"), "written")
allow(back, 22)
wait("whether a new rule opens the closed port", reaches_sshd_of_back, True)
