"""All hosts boot minutes before their switch, and the site comes up although nobody logs in."""

import time

from cloudlab import Cloud
from lab import Host, Lab, until, write

LATE_SECONDS = 300


def boot_without_carrier(host: Host) -> None:
    """Its card stays down, so networkd sets no address."""
    write(host.root / "etc/systemd/network/10-host0.network.d/late.conf", "[Link]\nActivationPolicy=manual\n")
    host.power_on()
    host.pid = until(f"{host.name} has a systemd", host.init)
    until(f"{host.name} runs udev", lambda: host.holds("systemctl is-active systemd-udevd"))
    for disk in host.disks.values():
        disk.announce()


def story(lab: Lab) -> None:
    cloud = Cloud(lab, is_converged=True)
    # The lab's disks and processors are small and shared, which is not the cluster's doing.
    cloud.admin("for code in MON_DISK_LOW MON_SLOW OSD_LIMPING OSD_SLOW_DISK; do loligo ceph health mute $code --sticky; done")
    hosts = list(cloud.hosts.values())
    [guest] = cloud.boot(one=hosts[0].name)
    guest("echo kept >/file; sync")

    for host in hosts:
        host.cut_link()
        host.cut_power()
    for host in hosts:
        boot_without_carrier(host)

    time.sleep(LATE_SECONDS)
    for host in hosts:
        assert not host.holds(f"ip -4 address | grep -F {host.address}/")
        host.restore_link()
        host("ip link set host0 up")

    cloud.await_cold_start()
    guest.await_ssh()
    assert guest("cat /file") == "kept"
