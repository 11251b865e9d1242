"""Hosts that fail in whole or in part. The simulation holds the times, and a benchmark measures them."""

import os
import signal
import time

import pytest

from harness.hooks import CLUSTERS
from harness.process import run
from harness.storage_hosts import NETWORKS, StorageHosts, Writer
from harness.wait import wait_for, wait_until

# For how long a burden lasts.
MINUTES = float(os.environ.get("LOLIGO_MINUTES", "2"))


@pytest.fixture
def hosts(monkeypatch):
    hosts = StorageHosts()
    CLUSTERS.append(hosts)
    monkeypatch.setenv("CEPH_CONF", str(hosts.conf))
    yield hosts
    CLUSTERS.remove(hosts)
    hosts.remove()


def writer_on(hosts, background, osds, **layout):
    hosts.build(osds, **layout)
    hosts.wait_until_clean()
    writer = Writer(background, "writer", "rados")
    writer.goes_on()
    return writer


def wait_for_line(hosts, check, text):
    wait_until(f"{check} to say {text!r}", lambda: any(text in line for line in hosts.health_checks().get(check, [])))


def all_heals(hosts, writer):
    hosts.wait_until_clean()
    writer.goes_on()
    wait_until("the end of the fault's warning", lambda: "OSD_NETWORK_FAULT" not in hosts.health_checks())


def reject(host, match):
    chain = f"type filter hook input priority 0\n{match} reject with tcp reset"
    run(f"ip netns exec h{host} nft -f -", stdin=f"table ip firewall {{ chain input {{ {chain}\n}}\n}}\n")


def cluster_log(hosts):
    return hosts.ceph("log last 1000")


def test_a_host_without_power_goes_down_in_one_epoch(hosts, background):
    writer = writer_on(hosts, background, [2, 2, 2])
    leader = int(hosts.query("quorum_status")["quorum_leader_name"][1:])

    hosts.cut_power(leader)
    writer.goes_on()

    down_at = [info["down_at"] for info in hosts.query("osd dump")["osds"] if not info["up"]]
    assert hosts.ever_down() == [2 * leader, 2 * leader + 1] and len(set(down_at)) == 1
    assert f"host h{leader} has been silent" in cluster_log(hosts)

    by_protocol_v1 = ",".join(f"v1:{NETWORKS['front']}.{10 + host}:6789" for host in range(3))
    assert "6 osds: 4 up" in hosts.ceph("-m", by_protocol_v1, "osd", "stat")


@pytest.mark.long
@pytest.mark.parametrize(
    ("frames", "text"),
    [("", "on the cluster network"), ("meta length > 1514", "pings of 1500 bytes are lost, and those of 1000 pass")],
)
def test_a_host_stays_down_while_its_cluster_network_is_faulty(hosts, background, frames, text):
    writer = writer_on(hosts, background, [1, 1, 1], monitors=1)

    hosts.drop(f"iifname back2 {frames}", f"oifname back2 {frames}")
    wait_for_line(hosts, "OSD_NETWORK_FAULT", "osd.2 of host h2 stays down")
    wait_for_line(hosts, "OSD_NETWORK_FAULT", text)
    writer.goes_on(1000)
    assert hosts.down_osds() == [2] and hosts.ever_down() == [2]
    assert cluster_log(hosts).count("osd.2 marked down") == 1

    hosts.mend()
    all_heals(hosts, writer)


@pytest.mark.long
def test_one_end_of_a_broken_link_stays_down(hosts, background):
    writer = writer_on(hosts, background, [2, 2, 2])

    first, second = "{ front0, back0 }", "{ front1, back1 }"
    hosts.drop(f"iifname {first} oifname {second}", f"iifname {second} oifname {first}")
    wait_for_line(hosts, "OSD_NETWORK_FAULT", "stays down")
    writer.goes_on(1000)
    assert hosts.ever_down() in ([0, 1], [2, 3])

    hosts.mend()
    all_heals(hosts, writer)


@pytest.mark.long
def test_the_word_of_a_host_behind_a_firewall_marks_only_itself_down(hosts, background):
    writer = writer_on(hosts, background, [1, 1, 1], monitors=1)
    sources = ", ".join(f"{network}.13" for network in NETWORKS.values())
    for host in range(3):
        reject(host, f"ip saddr {{ {sources} }} tcp dport 6800-7568")

    hosts.add_osd(hosts.add_host(), "osd crush initial weight = 0")
    wait_for_line(hosts, "OSD_NETWORK_FAULT", "osd.3 of host h3 stays down")
    writer.goes_on(1000)
    assert hosts.ever_down() == [3]


@pytest.mark.long
def test_a_restart_behind_a_broken_link_leaves_the_current_copies_up(hosts, background):
    writer = writer_on(hosts, background, [0, 1, 1], monitors=1, copies=2)
    hosts.drop("iifname back2", "oifname back2")
    [stale] = wait_until("an OSD that is down", hosts.down_osds)
    writer.goes_on()

    hosts.kill(f"osd.{stale}")
    hosts.start(f"osd.{stale}")
    wait_until("the next verdict", lambda: cluster_log(hosts).count("marked down") > 1)
    assert hosts.ever_down() == [stale]
    writer.goes_on()


@pytest.mark.long
def test_connections_that_are_reset_once_mark_nobody_down(hosts, background):
    writer = writer_on(hosts, background, [3, 3], monitors=1, copies=2)

    connections = run("ip netns exec h1 ss -Htn state established ( dport >= :6800 and dport <= :7568 )")
    ports = ", ".join({line.split()[2].rpartition(":")[2] for line in connections.splitlines()})
    reject(0, f"tcp sport {{ {ports} }}")
    writer.goes_on(600)
    assert hosts.ever_down() == []


@pytest.mark.long
def test_replication_goes_on_when_a_firewall_forgets_its_connections(hosts, background):
    """Pings pass, and so would a new connection. No OSD has failed."""
    writer = writer_on(hosts, background, [1, 1], monitors=1, copies=2)

    listeners = {info["cluster_addrs"]["addrvec"][0]["addr"] for info in hosts.query("osd dump")["osds"]}
    connections = [set(line.split()[2:4]) for line in run("ip netns exec h1 ss -Htn state established").splitlines()]
    callers = [(ends - listeners).pop() for ends in connections if ends & listeners]
    ports = ", ".join(caller.rpartition(":")[2] for caller in callers)
    hosts.drop(f"tcp sport {{ {ports} }}", f"tcp dport {{ {ports} }}")

    writer.goes_on(600)
    assert hosts.ever_down() == []


@pytest.mark.long
def test_one_of_two_storage_hosts_dies(hosts, background):
    writer = writer_on(hosts, background, [2, 2, 0], copies=2)

    hosts.cut_power(1)
    writer.goes_on()
    assert hosts.down_osds() == [2, 3]

    hosts.power_on(1)
    all_heals(hosts, writer)


@pytest.mark.long
def test_a_frozen_host_goes_down_and_returns(hosts, background):
    writer = writer_on(hosts, background, [2, 2, 2])

    hosts.signal_host(0, signal.SIGSTOP)
    writer.goes_on()
    assert "no OSD of host h0 has answered" in cluster_log(hosts)

    hosts.signal_host(0, signal.SIGCONT)
    all_heals(hosts, writer)
    assert hosts.ever_down() == [0, 1]


@pytest.mark.long
def test_a_host_that_flaps_is_held_out(hosts, background):
    writer = writer_on(hosts, background, [1, 1, 1], monitors=1)

    for _ in range(3):
        hosts.wait_until_clean()
        hosts.unplug(2)
        wait_for("the OSDs that are down", hosts.down_osds, [2])
        hosts.plug_in(2)

    wait_for_line(hosts, "OSD_HOST_FLAPPING", "host h2 has fallen silent 3 times within 600 s; its OSDs are held down")
    wait_until("a boot that is not granted", lambda: hosts.log("osd.2").count("asking to be marked up") >= 5)
    all_heals(hosts, writer)


@pytest.mark.long
@pytest.mark.timeout(60 * MINUTES + 900)
@pytest.mark.parametrize("burden", ["overload", "loss"])
def test_no_false_alarm(hosts, background, burden):
    writer = writer_on(hosts, background, [2, 2, 2])

    if burden == "loss":
        hosts.drop("numgen random mod 100 0")
    else:
        for osd in 0, 1:
            hosts.ceph("tell", f"osd.{osd}", "config", "set", "osd_journal_inject_delay", "0.5")
        # Linux may share the processors by sessions, and each daemon has its own.
        for number in range(4 * len(os.sched_getaffinity(0))):
            background.start(f"busy-{number}", "setsid sh -c", "while :; do :; done")

    time.sleep(60 * MINUTES)
    writer.goes_on(10)
    assert hosts.ever_down() == []
