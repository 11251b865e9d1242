"""A real Linux guest hands its free memory back, grows while it runs, and then migrates."""

import re
from pathlib import Path

import pytest

from harness.cloud import IMAGES
from harness.compute_hosts import ComputeHost, Site
from harness.uefi_guest import make_disk
from harness.wait import wait_until

pytestmark = pytest.mark.long

MIB = 1 << 20
ROOM = {"hw:hotplug_max_vcpus": "4", "hw:hotplug_max_memory_mb": "2048"}

# It brings new processors and memory online, as a distribution's udev rules do. Whenever it has grown, it fills
# all but 200 MiB of its memory, and frees that after the next report.
INIT = """#!/bin/busybox sh
/bin/busybox --install -s /bin
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev
mkdir /fill
mount -t tmpfs -o size=4g fill /fill
modprobe -a virtio_pci virtio_balloon
echo online >/sys/devices/system/memory/auto_online_blocks

while :; do
  for cpu in /sys/devices/system/cpu/cpu[1-9]/online; do echo 1 2>/dev/null >$cpu; done
  mib=$(awk '/MemTotal/ {print int($2 / 1024)}' /proc/meminfo)
  if [ $mib -gt ${filled:-0} ]; then
    dd if=/dev/zero of=/fill/file bs=1M count=$((mib - 200)) 2>/dev/null && filled=$mib
  fi
  echo "guest: $(cat /proc/sys/kernel/random/boot_id) has $(nproc) processors, $mib MiB, and has filled ${filled:-0}."
  rm -f /fill/file
  sleep 1
done
"""


@pytest.fixture(scope="module")
def site(module_cluster):
    site = Site(module_cluster, "--no-steward")
    for name, vcpus, ram in [("one", 1, 512), ("two", 2, 768), ("three", 3, 1024)]:
        flavor = {"id": name, "name": name, "vcpus": vcpus, "ram": ram, "disk": 1}
        site.cloud.ok("POST", "/compute/v2.1/flavors", {"flavor": flavor})
        site.cloud.ok("POST", f"/compute/v2.1/flavors/{name}/os-extra_specs", {"extra_specs": ROOM})

    yield site
    site.delete_servers()


def upload_linux(site, machine):
    properties = {"hw_firmware_type": "uefi", "hw_machine_type": machine, "os_shutdown_timeout": "0"}
    image = site.cloud.ok("POST", IMAGES, {"name": machine, "disk_format": "raw", "container_format": "bare", **properties})
    site.cloud.ok("PUT", f"{IMAGES}/{image['id']}/file", make_disk(INIT, "virtio_pci virtio_balloon"))
    return site.cloud.until("image", machine, "active")["id"]


def await_size(host, server, processors, flavor_mib):
    """The guest's boot id, once it has reported the size, and has used the memory."""

    def boot_id():
        reports = re.findall(r"guest: (\S+) has (\d+) processors, (\d+) MiB, and has filled (\d+)\.", host.console(server))
        if not reports:
            return None

        boot, count, mib, filled = reports[-1]
        # Firmware and kernel keep some.
        has_size = int(count) == processors and flavor_mib - 160 < int(mib) <= flavor_mib
        return has_size and filled == mib and boot

    return wait_until(f"the guest to have {processors} processors and {flavor_mib} MiB", boot_id)


def memory_of(pid, name):
    return int(re.search(rf"{name}:\s+(\d+) kB", Path(f"/proc/{pid}/status").read_text())[1]) * 1024


def grow(site, server, flavor):
    site.act(server, {"resize": {"flavorRef": flavor}}, "VERIFY_RESIZE")
    site.act(server, {"confirmResize": None}, "ACTIVE")


@pytest.mark.parametrize("machine", ["pc", "q35"])
def test_a_guest_grows_and_migrates_without_a_reboot(site, background, machine):
    first = ComputeHost(site, f"{machine}a", background)
    second = ComputeHost(site, f"{machine}b", background)
    server = site.boot(machine, flavorRef="one", imageRef=upload_linux(site, machine), host=first.name)
    boot = await_size(first, server, 1, 512)

    grow(site, server, "two")
    assert await_size(first, server, 2, 768) == boot

    qemu = first.qemu(server)
    wait_until("QEMU to free the guest's free memory", lambda: memory_of(qemu, "VmHWM") - memory_of(qemu, "VmRSS") > 350 * MIB)
    print(f"QEMU had {memory_of(qemu, 'VmHWM') // MIB} MiB, and has {memory_of(qemu, 'VmRSS') // MIB}")

    moved = site.act(server, {"os-migrateLive": {"host": second.name, "block_migration": False}}, "ACTIVE")
    assert moved["OS-EXT-SRV-ATTR:host"] == second.name
    assert await_size(second, server, 2, 768) == boot

    grow(site, server, "three")
    assert await_size(second, server, 3, 1024) == boot

    site.act(server, {"reboot": {"type": "HARD"}}, "ACTIVE")
    wait_until("the guest to boot with its new size", lambda: await_size(second, server, 3, 1024) != boot)
    site.delete_servers()
