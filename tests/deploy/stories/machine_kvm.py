"""A Linux guest under KVM and AppArmor, with our librbd: it boots from a volume, takes another, and moves while it writes.

It moves from a machine with Debian 12 to one with Debian 13. The storage and the cloud are in a container.
"""
# runs-alone

import time

from cloudlab import Cloud, Guest
from lab import Lab, until
from machines import DEBIAN_12, DEBIAN_13, SECONDS, Room
from stories.migration import WRITER

HAS_COMPUTE_HOSTS = False


def fetch() -> None:
    DEBIAN_12.build()
    DEBIAN_13.build()


class KvmCloud(Cloud):
    storage_hosts = ["ceph1"]
    hypervisor = "kvm"


def boot_from_volume(cloud: Cloud) -> Guest:
    image = cloud.api("GET", "/image/v2/images?name=tiny")["images"][0]["id"]
    root = {"boot_index": 0, "source_type": "image", "uuid": image, "destination_type": "volume", "volume_size": 1}

    began = time.monotonic()
    guest = cloud.create("one", "compute1", imageRef="", block_device_mapping_v2=[root])
    guest.CONNECT_SECONDS = 100
    guest.await_ssh(SECONDS)
    print(f"  {time.monotonic() - began:5.1f} s  Linux boots under KVM", flush=True)
    return guest


def check_confinement(guest: Guest) -> None:
    [(name, pid)] = guest.copies().items()
    machine = guest.cloud.hosts[name]
    assert guest.qemu().query("query-kvm")["enabled"]
    assert machine(f"cat /proc/{pid}/attr/current") == f"libvirt-{guest.id} (enforce)"
    machine(f"ls -l /proc/{pid}/fd", "/dev/vhost-net")

    guest.qemu().check_disks(lambda: guest("dd if=/dev/vdb of=/dev/null count=1 iflag=direct"))
    machine.check_apparmor()


def check_dhcp(guest: Guest) -> None:
    """Linux's clients take an answer whose checksum is left to the card. Others do not, so tcpdump judges."""
    machine = guest.host()
    tap = machine(f"virsh domiflist {guest.id} | awk '/virtio/ {{ print $1 }}'")
    capture = machine.start(f"tcpdump -Z root -lnvv -c2 -i {tap} udp src port 67")
    assert "listening on" in capture.stdout.readline()

    assert f"lease of {guest.address} obtained" in guest("udhcpc -i eth0 -nq -t 30 -s /bin/true")
    answers = capture.stdout.read()
    assert capture.wait() == 0 and answers.count("[udp sum ok]") == 2, answers


def migrate_while_writing(guest: Guest, volume: str, device: str) -> None:
    def await_writes() -> None:
        count = int(guest("wc -l </tmp/written")) + 3
        until("the guest writes on", lambda: int(guest("wc -l </tmp/written")) >= count, 300)

    def has_arrived() -> bool:
        server = guest.show()
        assert server["status"] != "ERROR", server.get("fault")
        return server["OS-EXT-STS:task_state"] is None or time.sleep(1)

    boot = guest.boot_id()
    guest(f"""cat >/tmp/writer <<'END'{WRITER}END
        touch /tmp/written; setsid sh /tmp/writer {device} </dev/null >/dev/null 2>&1 &""")
    await_writes()

    began = time.monotonic()
    guest.action({"os-migrateLive": {"host": "compute2", "block_migration": False}})
    until("the migration ends", has_arrived, SECONDS)
    assert guest.host().name == "compute2", guest.cloud.api("GET", f"{guest.path}/os-instance-actions")
    print(f"  {time.monotonic() - began:5.1f} s  it migrates live", flush=True)

    await_writes()
    guest("touch /tmp/stop")
    until("the writer has verified its blocks", lambda: guest.holds("test -e /tmp/verified"), 300)
    assert guest.boot_id() == boot

    stored = guest.cloud.admin(f"rbd export-diff --no-progress volumes/volume-{volume} - | grep -aoE 'block [0-9]+'")
    written = int(guest("wc -l </tmp/written"))
    assert sorted(int(line.split()[1]) for line in stored.splitlines()) == list(range(1, written + 1))
    print(f"  the volume has all {written} blocks", flush=True)


def story(lab: Lab) -> None:
    with Room(lab, compute1=DEBIAN_12, compute2=DEBIAN_13) as room:
        cloud = KvmCloud(room, members=1, osds=["sdb", "sdc"])
        guest = boot_from_volume(cloud)
        volume, device = guest.attach_volume()
        check_confinement(guest)
        check_dhcp(guest)

        migrate_while_writing(guest, volume, device)
        check_confinement(guest)
        check_dhcp(guest)
        cloud.hosts["compute1"].check_apparmor()
