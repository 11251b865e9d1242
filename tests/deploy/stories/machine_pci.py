"""On an emulated machine with an IOMMU, a guest of the cloud reads and writes an NVMe drive that is passed through.

The machine keeps its system's drive, its network cards and the drive of its OSD.
"""
# runs-alone

import json
import time

from cloudlab import SERVERS, Guest
from lab import Lab, until
from machines import DEBIAN_12, SECONDS, Machine, Room
from stories.machine_kvm import KvmCloud

HAS_COMPUTE_HOSTS = False
fetch = DEBIAN_12.build

SPARE_DRIVE = 1
OSD_DRIVE = 2


class Site(KvmCloud):
    def describe(self, machine_osds: tuple[str, ...] = (), **options: object) -> str:
        return super().describe(compute_keys=f"osds = {json.dumps(machine_osds)}\n", **options)

    def devices(self) -> list[dict]:
        return json.loads(self.admin("loligo cloud pci list --json"))

    def drive(self, number: int) -> dict:
        """Empty while the host cannot read its serial number, unless it is offered."""
        found = [device for device in self.devices() if device["functions"][0].get("serial") == f"drive{number}"]
        return found[0] if found else {}

    def await_drive(self, number: int, **fields: object) -> dict:
        def matching() -> dict | None:
            drive = self.drive(number)
            return drive if drive and fields.items() <= drive.items() else time.sleep(2)

        return until(f"drive {number} has {fields}", matching, 300)

    def offer(self, device: dict, flags: str = "", *said: str, code: int = 0) -> None:
        self.admin(f"loligo cloud pci offer compute1 {device['address']} --alias nvme {flags}", *said, code=code)


def the_host_keeps_what_it_uses(site: Site) -> None:
    system = site.await_drive(0, status="unavailable")
    site.offer(system, "--with-data", "is mounted", code=1)
    print(site.admin("loligo cloud pci list"), flush=True)

    cards = [device for device in site.devices() if device["functions"][0]["class"] == 0x0200]
    assert len(cards) == 3, cards
    for card in cards:
        site.offer(card, "", "network interface eth", code=1)


def boot_with_the_drive(site: Site, machine: Machine) -> Guest:
    machine(f"echo from the host | dd of={machine.drive(SPARE_DRIVE)} conv=fsync")
    drive = site.await_drive(SPARE_DRIVE, has_data=True)
    site.offer(drive, "", "is not blank", code=1)
    site.offer(drive, "--with-data", "and free")
    site.openstack("flavor create --id fast --vcpus 1 --ram 256 --disk 1 --property pci_passthrough:alias=nvme:1 fast")

    began = time.monotonic()
    guest = site.create("one", machine.name, flavorRef="fast")
    guest.CONNECT_SECONDS = 100
    guest.await_ssh(SECONDS)
    print(f"  {time.monotonic() - began:5.1f} s  Linux boots with the drive", flush=True)
    return guest


def no_other_server_gets_it(site: Site) -> None:
    image = site.api("GET", "/image/v2/images?name=tiny")["images"][0]["id"]
    server = {"name": "two", "flavorRef": "fast", "imageRef": image, "networks": "none"}
    path = f"{SERVERS}/{site.api('POST', SERVERS, {'server': server})['server']['id']}"
    assert "0 with 1 free PCI device(s) of the alias nvme" in site.api("GET", path)["server"]["fault"]["message"]
    site.api("DELETE", path)


def the_guest_uses_it(site: Site, machine: Machine, guest: Guest) -> None:
    assert guest("cat /sys/class/nvme/nvme0/serial") == f"drive{SPARE_DRIVE}"
    assert guest("head -n1 /dev/nvme0n1") == "from the host"
    guest("echo from the guest | dd of=/dev/nvme0n1 conv=fsync")
    assert not machine.holds(f"test -e {machine.drive(SPARE_DRIVE)}")
    assert site.drive(SPARE_DRIVE)["server"] == guest.id

    machine("systemctl restart loligo-agent")
    site.admin("loligo cloud host drain compute1", "stays on its host", code=1)
    site.admin("loligo cloud host enable compute1")
    assert guest("dd if=/dev/nvme0n1 count=1 iflag=direct 2>/dev/null | head -n1") == "from the guest"
    machine.check_apparmor()


def it_returns_to_the_host(site: Site, machine: Machine, guest: Guest) -> None:
    node = machine.drive(SPARE_DRIVE)
    site.api("DELETE", guest.path)
    until("the host has the drive again", lambda: machine.holds(f"test -e {node}") or time.sleep(2), 300)
    assert machine(f"head -n1 {node}") == "from the guest"

    drive = site.await_drive(SPARE_DRIVE, status="needs_cleaning", has_data=True)
    no_other_server_gets_it(site)

    machine(f"blkdiscard -f {node}")
    until("the drive is blank", lambda: not site.drive(SPARE_DRIVE).get("has_data") or time.sleep(2), 300)
    site.offer(drive, "", "A former server", code=1)
    site.offer(drive, "--cleaned", "and free")


def an_osd_keeps_its_drive(site: Site, machine: Machine) -> None:
    """Also one that is made after the offer, and is then stopped."""
    drive = site.drive(OSD_DRIVE)
    site.offer(drive, "", "and free")
    site.apply(machine_osds=(machine.drive(OSD_DRIVE),))
    assert site.await_drive(OSD_DRIVE, status="unavailable")["obstacle"].endswith("belongs to an OSD")

    machine("systemctl stop 'ceph-osd@*'; umount /var/lib/ceph/osd/*")
    # The next report after this change is one without the mount.
    machine(f"echo data | dd of={machine.drive(SPARE_DRIVE)} conv=fsync")
    site.await_drive(SPARE_DRIVE, has_data=True)
    site.offer(drive, "--with-data", "belongs to an OSD", code=1)


def story(lab: Lab) -> None:
    with Room(lab, drives=2, has_iommu=True, compute1=DEBIAN_12) as room:
        site = Site(room, computes=1, members=1, osds=["sdb", "sdc"])
        machine = site.hosts["compute1"]
        the_host_keeps_what_it_uses(site)

        guest = boot_with_the_drive(site, machine)
        no_other_server_gets_it(site)
        the_guest_uses_it(site, machine, guest)
        it_returns_to_the_host(site, machine, guest)
        an_osd_keeps_its_drive(site, machine)
