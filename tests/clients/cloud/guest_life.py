"""The steps of guest_life.sh: CLOUD-FOLDER LOLIGO SCRATCH-FOLDER."""

import base64
import json
import os
import re
import select
import signal
import socket
import subprocess
import sys
import urllib.parse
from pathlib import Path

from o_http import IMAGES, LIMIT, Cloud, same, wait
from qemu_process import Qemu

folder, loligo, scratch = sys.argv[1:4]
cloud = Cloud(folder)
SERVERS, VOLUMES, TYPES = cloud.paths["server"], cloud.paths["volume"], f"/volume/v3/{cloud.project}/types"
READ_DATA = "dd if=/dev/vdb bs=4096 count=1 iflag=direct 2>/dev/null | head -n1"
SERIAL_SHELL = base64.b64encode(b"#!/bin/sh\nsetsid sh -i </dev/ttyS0 >/dev/ttyS0 2>&1 &\n").decode()
BOOT_ID = "cat /proc/sys/kernel/random/boot_id"


def say(text):
    print("--", text, flush=True)


def output(*words):
    return subprocess.run(
        words, check=True, stdout=subprocess.PIPE, env={**os.environ, "CEPH_CONF": f"{folder}/ceph.conf"}
    ).stdout


def compute(method, path, body=None, version="2.93", status=None):
    is_status, response = cloud.ask(method, SERVERS + path, body, {"openstack-api-version": f"compute {version}"})
    assert is_status == status or (status is None and is_status < 300), f"FAILED: {method} {path}: {is_status} {response}"
    return response


def act(server, action, then):
    response = compute("POST", f"/{server}/action", action)
    cloud.until("server", server, then)
    return response


def await_boot(server):
    wait(
        "whether the guest has booted",
        lambda: "is ready" in act(server, {"os-getConsoleOutput": {}}, "ACTIVE")["output"],
        True,
        300,
    )


def boot(**fields):
    network = cloud.ok("GET", "/network/v2.0/networks?name=private")["networks"][0]["id"]
    flavor = next(f["id"] for f in cloud.ok("GET", "/compute/v2.1/flavors")["flavors"] if f["name"] == "m1.tiny")
    body = {"name": "guest", "flavorRef": flavor, "networks": [{"uuid": network}], "config_drive": True, **fields}
    server = compute("POST", "", {"server": {**body, "user_data": SERIAL_SHELL}})["server"]["id"]
    cloud.until("server", server, "ACTIVE")
    await_boot(server)
    return server


def shell(server, command):
    """The output of a command in the shell of the guest's serial console."""
    console = compute("POST", f"/{server}/remote-consoles", {"remote_console": {"protocol": "serial", "type": "serial"}})
    url = urllib.parse.urlparse(console["remote_console"]["url"])
    upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
    upgrade += "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n"

    def connect():
        line = socket.create_connection((url.hostname, url.port), LIMIT).makefile("rwb")
        line.write(f"GET /?{url.query} HTTP/1.1\r\nHost: {url.netloc}\r\n{upgrade}\r\n".encode())
        line.flush()
        return line if b" 101 " in line.readline() else None

    # The host hears of the token a moment after the client.
    lines = []
    wait("whether the console opens", lambda: lines.append(connect()) or lines[-1] is not None, True)
    with lines[-1] as line:
        while line.readline().strip():
            pass
        # The shell's echo of the command lacks the marks that its output has.
        for byte in f'\necho "<""<$({command})>"">"\n'.encode():
            line.write(b"\x82\x81\0\0\0\0" + bytes([byte]))
        line.flush()
        text = b""
        while not (found := re.search(rb"<<(.*?)>>", text, re.S)):
            length = line.read(2)[1]
            text += line.read(int.from_bytes(line.read(2), "big") if length == 126 else length)
    return found[1].decode()


def kill(daemon):
    process = os.pidfd_open(int(Path(f"{folder}/run/{daemon}.pid").read_text()))
    signal.pidfd_send_signal(process, signal.SIGKILL)
    select.select([process], [], [])
    os.close(process)


say("a guest boots from an encrypted volume, and gets another one while it runs")
tiny = cloud.find("image", "tiny")["id"]
luks = cloud.ok("POST", TYPES, {"volume_type": {"name": "luks"}})["volume_type"]["id"]
encryption = {"provider": "luks", "cipher": "aes-xts-plain64", "key_size": 256, "control_location": "front-end"}
cloud.ok("POST", f"{TYPES}/{luks}/encryption", {"encryption": encryption})
root = {
    "source_type": "image",
    "uuid": tiny,
    "destination_type": "volume",
    "volume_size": 1,
    "volume_type": luks,
    "boot_index": 0,
}
one = boot(block_device_mapping_v2=[root])
data = cloud.ok("POST", VOLUMES, {"volume": {"size": 1, "volume_type": luks}})["volume"]["id"]
cloud.until("volume", data, "available")
compute("POST", f"/{one}/os-volume_attachments", {"volumeAttachment": {"volumeId": data}})
cloud.until("volume", data, "in-use")

say("by the serial console it writes plain text, and Ceph stores none")
wait("the volume's sectors", lambda: shell(one, "cat /sys/block/vdb/size 2>/dev/null"), str(1 << 21))
shell(one, "echo confidential | dd of=/dev/vdb bs=4096 conv=sync,fsync 2>/dev/null; echo letter >/root/letter; sync")
Qemu(one).check_disks(lambda: same(shell(one, READ_DATA), "confidential"))
stored = output("sh", "-c", f"{loligo} rbd export --no-progress volumes/volume-{data} - 2>/dev/null | head -c 8M")
same((stored[:4], len(stored), b"confidential" in stored, any(stored[4 << 20 :])), (b"LUKS", 8 << 20, False, True))

say("the volume grows while it is attached")
extend = cloud.ask("POST", f"{VOLUMES}/{data}/action", {"os-extend": {"new_size": 2}}, {"openstack-api-version": "volume 3.42"})
same(extend[0], 202)
wait("the volume's sectors", lambda: shell(one, "cat /sys/block/vdb/size"), str(1 << 22))
same(compute("GET", f"/{one}/os-instance-actions")["instanceActions"][0]["action"], "extend_volume")

say("diagnostics count what it has done")
details, counters = compute("GET", f"/{one}/diagnostics"), compute("GET", f"/{one}/diagnostics", version="2.47")
same([details[f"num_{what}"] for what in ("cpus", "nics", "disks")], [1, 1, 3])
assert details["nic_details"][0]["tx_packets"] > 0, details
assert min(counters["vda_read"], counters["vdb_write"], counters["memory"], counters["memory-rss"]) > 0, counters

say("a crash dump reaches its kernel")
compute("POST", f"/{one}/action", {"trigger_crash_dump": None})
wait("the guest's interrupts", lambda: shell(one, "dmesg | grep -c 'NMI received'"), "1")

say("suspended, it outlasts its QEMU, the agent and libvirt")
shell(one, "echo in-memory >/tmp/note")
boot_id = shell(one, BOOT_ID)
act(one, {"suspend": None}, "SUSPENDED")
same(output("virsh", "domstate", one).strip(), b"shut off")
kill("agent")
if json.loads(Path(f"{folder}/cloud.json").read_text())["hypervisor"] == "own":
    kill("libvirtd")
else:
    output("systemctl", "restart", "libvirtd")
output(loligo, "up", "--dir", folder)
same(cloud.find("server", one)["status"], "SUSPENDED")
act(one, {"resume": None}, "ACTIVE")
same([shell(one, command) for command in (BOOT_ID, "cat /tmp/note", READ_DATA)], [boot_id, "in-memory", "confidential"])

say("its image stands for snapshots of both volumes, and another server boots from it")
image = act(one, {"createImage": {"name": "copy"}}, "ACTIVE")["image_id"]
shown = cloud.ok("GET", f"{IMAGES}/{image}")
same((shown["status"], shown["size"], len(json.loads(shown["block_device_mapping"]))), ("active", 0, 2))
two = boot(imageRef=image)
same([shell(two, "cat /root/letter"), shell(two, READ_DATA)], ["letter", "confidential"])
compute("DELETE", f"/{two}")

say("it is backed up while it runs, and the second backup has what it wrote after the first")
output(loligo, "backup", "store", "add", "here", "--url", f"{scratch}/store", "--key-file", f"{scratch}/key", "--dir", folder)
# Without this file, the restored guest runs its user data again, and so has the shell.
shell(one, "rm /etc/instance-id")
for word in ["first", "second"]:
    shell(one, f"echo {word} >>/root/saved; sync")
    output(loligo, "backup", "create", f"server:{one}", "--dir", folder)
Qemu(one).check_disks(lambda: shell(one, "echo unsaved | tee /root/saved >/dev/vdb; sync"))

newest = json.loads(output(loligo, "backup", "list", "--json", f"server:{one}", "--dir", folder))[-1]["id"]
act(one, {"os-stop": None}, "SHUTOFF")
output(loligo, "backup", "restore", newest, "--in-place", "--dir", folder)
act(one, {"os-start": None}, "ACTIVE")
await_boot(one)
same([shell(one, "xargs </root/saved"), shell(one, READ_DATA)], ["first second", "confidential"])

say("a rebuild writes the root volume anew, and leaves the other one")
act(one, {"rebuild": {"imageRef": tiny}}, "ACTIVE")
await_boot(one)
same([shell(one, "ls /root"), shell(one, READ_DATA)], ["", "confidential"])
compute("DELETE", f"/{one}")
cloud.until("server", one, "gone")
wait("libvirt's passphrases", lambda: b"volume" in output("virsh", "secret-list"), False)
