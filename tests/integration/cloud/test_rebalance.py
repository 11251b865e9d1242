"""`loligo cloud rebalance` with real agents. The planner's rules are tested in the cloud's simulation."""

import json

import pytest

from harness.cluster import loligo, loligo_refuses
from harness.compute_hosts import ComputeHost, Site
from harness.wait import wait_until

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def site(module_cluster):
    site = Site(module_cluster, "--no-steward")
    yield site
    site.delete_servers()


def test_a_new_host_is_filled_and_its_guests_report_their_load(site, background):
    def rebalance(words):
        return loligo(f"cloud rebalance {words} --dir", site.cluster.dir)

    def hosts_of_servers():
        return sorted(server["OS-EXT-SRV-ATTR:host"] for server in site.cloud.all("server"))

    servers = [site.boot(f"s{number}") for number in range(4)]
    first = servers[0]["OS-EXT-SRV-ATTR:host"]
    assert "nothing to move" in rebalance("plan")

    # Each host offers 1 GiB, whatever this machine has.
    ComputeHost(site, "second", background)
    for host in site.cloud.ok("GET", "/compute/v2.1/os-hypervisors/detail")["hypervisors"]:
        reserved = host["memory_mb"] - 1024
        loligo("cloud host reserve", host["hypervisor_hostname"], "--memory-mb", reserved, "--dir", site.cluster.dir)

    # A host is no target until it has named its processor's features.
    wait_until("the new host to be a target", lambda: json.loads(rebalance("plan --json"))["moves"])
    plan = rebalance("plan")
    assert "50% -> 25%" in plan
    assert plan.count(f"from {first} to second, which is emptier") == 2
    assert "nothing to move" in rebalance("plan --threshold 50")
    assert hosts_of_servers() == [first] * 4

    applied = rebalance("apply")
    assert applied.count("moved to second") == 2
    assert hosts_of_servers() == sorted([first, first, "second", "second"])
    assert json.loads(rebalance("apply --json"))["moved"] == 0

    assert "the threshold is 15 points, and automatic rebalancing is on" in rebalance("enable --threshold 15")
    assert json.loads(rebalance("plan --json"))["is_automatic"]
    assert "15 points, and automatic rebalancing is off" in rebalance("disable")
    loligo_refuses(2, "1..=100", "cloud rebalance enable --threshold 0 --dir", site.cluster.dir)

    # The guests poll their disks, which keeps an emulated processor busy.
    def have_load():
        return all(host["before"]["cpu_percent"] > 0 for host in json.loads(rebalance("plan --json"))["hosts"])

    wait_until("both hosts to report a load", have_load)
    site.delete_servers()
