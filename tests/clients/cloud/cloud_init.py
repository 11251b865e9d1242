"""One guest of cloud_init.sh: CLOUD-FOLDER IMAGE bios|uefi FOLDER.

The BIOS guest learns everything from DHCP and the metadata service, the UEFI guest from its config drive.
"""

import base64
import json
import re
import subprocess
import sys
from pathlib import Path

import o_http
from o_http import IMAGES, Cloud, same, wait

folder, image_file, firmware, tmp = sys.argv[1:]
has_drive = firmware == "uefi"
cloud = Cloud(folder)
COMPUTE, NETWORK = "/compute/v2.1", "/network/v2.0"
METADATA = "http://169.254.169.254"
# An emulated guest on a busy machine.
o_http.LIMIT = 900


def make(root, kind, **fields):
    return cloud.ok("POST", f"{root}/{kind}s", {kind: fields})[kind]


def volume(is_read_only):
    made = cloud.ok("POST", cloud.paths["volume"], {"volume": {"size": 1}})["volume"]["id"]
    cloud.until("volume", made, "available")
    cloud.ok("POST", f"{cloud.paths['volume']}/{made}/action", {"os-update_readonly_flag": {"readonly": is_read_only}})
    return made


def guest(command):
    """What a command prints in the guest, as root. All share one ssh connection."""
    options = ["BatchMode=yes", "StrictHostKeyChecking=no", "UserKnownHostsFile=/dev/null", "LogLevel=ERROR"]
    options += ["ControlMaster=auto", f"ControlPath={folder}/ssh-{firmware}", "ControlPersist=30"]
    ssh = ["ssh", "-F", "none", *(f"-o{option}" for option in options), "-i", key, f"debian@{address}", "sudo sh"]
    done = subprocess.run(ssh, input=command, stdout=subprocess.PIPE, text=True, timeout=o_http.LIMIT)
    print(f"$ {command}\n{done.stdout[:400].rstrip()}", flush=True)
    assert done.returncode == 0, f"FAILED: exit {done.returncode}"
    return done.stdout.strip()


key = f"{tmp}/key-{firmware}"
subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
cloud.ok("POST", f"{COMPUTE}/os-keypairs", {"keypair": {"name": firmware, "public_key": Path(f"{key}.pub").read_text()}})
fields = {"name": firmware, "disk_format": "qcow2", "container_format": "bare", "hw_firmware_type": firmware}
image = cloud.ok("POST", IMAGES, fields)["id"]
cloud.ok("PUT", f"{IMAGES}/{image}/file", Path(image_file).read_bytes())
flavor = make(COMPUTE, "flavor", name=firmware, ram=768, vcpus=1, disk=3, swap=64, **{"OS-FLV-EXT-DATA:ephemeral": 1})["id"]

public = cloud.ok("GET", f"{NETWORK}/networks?name=public")["networks"][0]["id"]
network = make(NETWORK, "network", name=firmware)["id"]
router = make(NETWORK, "router", external_gateway_info={"network_id": public})["id"]
route = {"destination": "198.51.100.0/24", "nexthop": "10.7.0.9"}
for subnet in [
    {"ip_version": 4, "cidr": "10.7.0.0/24", "enable_dhcp": not has_drive, "host_routes": [route]},
    {"ip_version": 6, "cidr": "fd00:7::/64", "ipv6_address_mode": "slaac", "ipv6_ra_mode": "slaac"},
]:
    made = make(NETWORK, "subnet", network_id=network, **subnet)["id"]
    cloud.ok("PUT", f"{NETWORK}/routers/{router}/add_router_interface", {"subnet_id": made})

writable, read_only = volume(False), volume(True)
server = make(
    COMPUTE,
    "server",
    name=f"Guest.{firmware}",
    imageRef=image,
    flavorRef=flavor,
    key_name=firmware,
    adminPass="for the drive",
    config_drive=has_drive,
    networks=[{"uuid": network}],
    security_groups=[{"name": "ssh"}],
    user_data=base64.encodebytes(b"#!/bin/sh\necho the script has run >/run/mark\n").decode(),
    block_device_mapping_v2=[{"source_type": "volume", "uuid": v, "boot_index": -1} for v in (writable, read_only)],
)["id"]
cloud.until("server", server, "ACTIVE")
port = cloud.ok("GET", f"{NETWORK}/ports?device_id={server}")["ports"][0]
address = make(NETWORK, "floatingip", floating_network_id=public, port_id=port["id"])["floating_ip_address"]
console = Path(f"{folder}/agent/servers/{server}/console.log")
finished = re.compile(rb"Cloud-init v\. \S+ finished")
wait("cloud-init's end", lambda: bool(finished.search(console.read_bytes())), True, o_http.LIMIT)
assert b"DataSourceNone" not in console.read_bytes(), "FAILED: cloud-init found no metadata"

result = json.loads(guest("cat /run/cloud-init/result.json"))["v1"]
same(result["errors"], [])
assert ("ConfigDrive" if has_drive else "OpenStack") in result["datasource"]
same(guest("[ -d /sys/firmware/efi ] && echo uefi || echo bios"), firmware)
same(guest("hostname; cat /run/mark"), f"guest-{firmware}\nthe script has run")
assert "via 10.7.0.9 " in guest("ip route show 198.51.100.0/24")
addresses = guest("ip -brief address")
assert all(f"{fixed['ip_address']}/" in addresses for fixed in port["fixed_ips"])
same(guest("swapon --show=SIZE --noheadings"), "64M")
same(guest("findmnt --noheadings --raw --output FSTYPE,LABEL /mnt && touch /mnt/file"), "ext4 ephemeral0")

if has_drive:
    # Without Rock Ridge, Linux reads the names that Windows reads.
    read = "mkdir /run/drive; mount -r -o norock -L config-2 /run/drive; cat /run/drive/openstack/latest/meta_data.json"
    same(json.loads(guest(read))["admin_pass"], "for the drive")
else:
    first, second = (json.loads(guest(f"curl -sf {METADATA}/openstack/latest/meta_data.json")) for _ in range(2))
    assert "admin_pass" not in first and first["random_seed"] != second["random_seed"]
    same(len(base64.b64decode(first["random_seed"])), 512)
    same(guest(f"curl -sf {METADATA}/2009-04-04/meta-data/public-ipv4"), address)
    password = f"{METADATA}/openstack/2013-04-04/password"
    post = f"curl -s -o /dev/null -w '%{{http_code}} ' {password} -d"
    same(guest(f"{post} $(printf %01021d 0); {post} first; {post} second; curl -sf {password}"), "400 200 409 first")
    same(cloud.ok("GET", f"{COMPUTE}/servers/{server}/os-server-password"), {"password": "first"})

for disk, outcome in (writable, "written"), (read_only, "refused"):
    device = guest(f"readlink -e /dev/disk/by-id/virtio-{disk[:20]}")
    same(guest(f"dd if=/dev/urandom of={device} count=1 conv=fsync status=none && echo written || echo refused"), outcome)

cloud.ok("DELETE", f"{COMPUTE}/servers/{server}")
cloud.until("server", server, "gone")
