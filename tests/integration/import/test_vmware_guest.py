"""A real guest with two disks and two cards boots after its import, and reports on its console what it finds."""

import hashlib
import re
from pathlib import Path

import pytest

from harness.cloud import Login
from harness.cluster import loligo
from harness.uefi_guest import make_disk
from harness.vmware import MACS, MIB, PORT_GROUPS, Vm, assert_same_bytes, make_raw

pytestmark = pytest.mark.long

# Debian's cloud kernel has no driver for SATA. So on that bus only the firmware reads a disk.
MODULES = "virtio_pci virtio_blk virtio_net vmxnet3"
INIT = rf"""#!/bin/busybox sh
/bin/busybox --install -s /bin
mount -t devtmpfs dev /dev
mount -t proc proc /proc
mount -t sysfs sys /sys
modprobe -a {MODULES}

[ -d /sys/firmware/efi ] && echo "report: firmware=efi" || echo "report: firmware=bios"
for disk in $(ls /sys/block); do
  echo "report: $disk=$(dd if=/dev/$disk bs=1M count=5 2>/dev/null | md5sum | cut -c -32)"
done
echo "report: card=$(basename $(readlink /sys/class/net/eth0/device/driver))"
for card in eth0 eth1; do
  ip link set $card up
  lease=$(udhcpc -i $card -n -q -t 60 -T 1 -s /bin/true 2>&1 | sed -n 's/.*lease of \([0-9.]*\).*/\1/p')
  echo "report: $card=$(cat /sys/class/net/$card/address) $lease"
done
poweroff -f
"""
CASES = [
    ("bios", Vm.as_ova, "virtio"),
    ("bios", Vm.as_esxi, "emulated"),
    ("efi", Vm.as_ova, "emulated"),
    ("efi", Vm.as_esxi, "virtio"),
]


def add_networks(admin):
    """Returns the flags that give each card a new network, and an address there."""
    flags = []
    for number, group in enumerate(PORT_GROUPS):
        network = admin.ok("POST", "/network/v2.0/networks", {"network": {}})["network"]["id"]
        subnet = {"network_id": network, "cidr": f"10.{number}.0.0/24", "ip_version": 4}
        admin.ok("POST", "/network/v2.0/subnets", {"subnet": subnet})
        flags += ["--network", f"{group}={network}", "--address", f"ethernet{number}=10.{number}.0.20"]

    return flags


def test_a_guest_boots_with_its_firmware_bytes_and_addresses(emulated, own_cluster, tmp_path):
    cluster = own_cluster()
    cluster.up("--osds 1 --osd-size 8G")
    cluster.configure_cloud("[identity]\npassword_hash_rounds = 4")
    cluster.up("--cloud --empty")
    admin = Login.administrator(cluster.dir)

    make_disk(INIT, MODULES)
    disks = [Path("disk"), make_raw(tmp_path / "data", 5 * MIB)]
    digests = [hashlib.md5(raw.read_bytes()[: 5 * MIB]).hexdigest() for raw in disks]
    cards = {f"eth{number}": f"{mac} 10.{number}.0.20" for number, mac in enumerate(MACS)}
    devices = {"virtio": {"card": "virtio_net", "vda": digests[0], "vdb": digests[1]}, "emulated": {"card": "vmxnet3"}}

    for firmware, write, drivers in CASES:
        name = f"{firmware}-{drivers}"
        file = write(Vm(name, disks, firmware), tmp_path / name)
        loligo("import vmware --start", file, "--drivers", drivers, "--dir", cluster.dir, *add_networks(admin))

        server = admin.until("server", name, "SHUTOFF")["id"]
        console = admin.ok("POST", f"/compute/v2.1/servers/{server}/action", {"os-getConsoleOutput": {}})["output"]
        report = dict(re.findall(r"report: (\w+)=([^\r\n]*)", console))
        assert report == {"firmware": firmware} | devices[drivers] | cards, console
        for unit, raw in enumerate(disks):
            assert_same_bytes(raw, admin.find("volume", f"{name}-scsi0:{unit}")["id"], cluster.conf)
