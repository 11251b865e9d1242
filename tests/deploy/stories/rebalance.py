"""A compute host that returns is refilled: after a drain by the operator, and after a power cut by the cloud."""

import json
import time

from cloudlab import Cloud
from lab import boot, until

# Four guests of the flavor 1 fill one host, so that each of them counts.
GUESTS = 4


def offer_room_for_all(cloud):
    """The lab's hosts see all memory of this machine."""
    guest_mib = cloud.api("GET", "/compute/v2.1/flavors/1")["flavor"]["ram"]
    for host in cloud.api("GET", "/compute/v2.1/os-hypervisors/detail", version="2.87")["hypervisors"]:
        reserved = host["memory_mb"] - GUESTS * guest_mib
        cloud.admin(f"loligo cloud host reserve {host['hypervisor_hostname']} --memory-mb {reserved}")


def placement(guests):
    return sorted(guest.show()["OS-EXT-SRV-ATTR:host"] for guest in guests)


def is_even(guests):
    are_active = all(guest.show()["status"] == "ACTIVE" for guest in guests)
    return are_active and placement(guests) == ["compute1", "compute1", "compute2", "compute2"]


def plan(cloud):
    return json.loads(cloud.admin("loligo cloud rebalance plan --json"))


def the_operator_refills_a_drained_host(cloud, guests):
    boots = [guest.boot_id() for guest in guests]
    cloud.admin("loligo cloud host drain compute2")
    cloud.admin("loligo cloud host enable compute2")
    assert placement(guests) == ["compute1"] * GUESTS
    assert len(plan(cloud)["moves"]) == 2

    print(cloud.admin("loligo cloud rebalance apply"), flush=True)
    until("the hosts are even", lambda: is_even(guests))
    assert [guest.boot_id() for guest in guests] == boots
    assert plan(cloud)["moves"] == []


def the_cloud_refills_a_host_that_has_failed(cloud, guests):
    cloud.admin("loligo cloud rebalance enable")
    host = cloud.hosts["compute2"]
    host.cut_power()
    until("the servers restart", lambda: placement(guests) == ["compute1"] * GUESTS)
    for guest in guests:
        guest.await_ssh()
    boots = [guest.boot_id() for guest in guests]

    boot(host)
    returned = time.monotonic()
    until("the host is refilled", lambda: is_even(guests) or time.sleep(5), 900)
    print(f"  refilled {time.monotonic() - returned:.0f} s after its boot", flush=True)
    assert [guest.boot_id() for guest in guests] == boots
    assert plan(cloud)["moves"] == []


def health_warns_of_a_host_without_a_spare(cloud):
    cloud.admin("loligo cloud rebalance disable")
    cloud.create("too-many", "compute1").await_ssh()
    until("health warns", lambda: cloud.admin.holds("loligo ceph health detail | grep CLOUD_FAILOVER_NO_ROOM"))


def story(lab):
    cloud = Cloud(lab)
    offer_room_for_all(cloud)
    cloud.await_identities()
    guests = cloud.boot(a="compute1", b="compute1", c="compute2", d="compute2")

    the_operator_refills_a_drained_host(cloud, guests)
    the_cloud_refills_a_host_that_has_failed(cloud, guests)
    health_warns_of_a_host_without_a_spare(cloud)

    members = [host for host in cloud.hosts.values() if not host.is_compute]
    audit = "".join(member("cat /var/log/loligo/*.audit.log") for member in members)
    assert '"event":"rebalance"' in audit, audit[-2000:]
