"""Daemons obey a flag or refuse it, and obey the options that choose protocols, encryption and polling."""

import re
import signal
import socket
from pathlib import Path

import pytest

from harness.cluster import loligo, loligo_refuses
from harness.process import run
from harness.wait import LIMIT_SECONDS, wait_until

OSDS = ["osd.0", "osd.1", "osd.2"]
ONLY_SECURE = "--ms-bind-msgr1 false --ms-service-mode secure --ms-cluster-mode secure --ms-mon-service-mode secure".split()


@pytest.fixture
def stopped(own_cluster):
    """A cluster with an object, whose daemons have stopped. Its monitors' map is in the file `map`."""
    cluster = own_cluster()
    cluster.up("--osds 3 --osd-size 1G")
    cluster.create_pool("objects")
    loligo("rados -p objects put object -", stdin="one")
    cluster.ceph("mon getmap -o map")

    cluster.kill(*OSDS, by=signal.SIGTERM)
    cluster.kill("mon.a", by=signal.SIGTERM)
    return cluster


def monitor_address(protocol):
    return re.search(rf"{protocol}:[0-9.:]+", run("monmaptool --print map"))[0]


def set_mon_host(cluster, address):
    conf = re.sub(r"(?m)^\s*mon[ _]host *=.*", f"mon_host = {address}", cluster.conf.read_text())
    cluster.conf.write_text(conf)


def start_all(cluster, *flags):
    for daemon in "mon.a", *OSDS:
        cluster.start(daemon, *flags)
    cluster.wait_until_active(*OSDS)


def test_a_flag_that_is_not_obeyed_starts_nothing(stopped):
    loligo_refuses(1, "compact is not supported", "mon -i a --compact")
    loligo_refuses(1, "only obeyed together with --mkfs", "mon -i a --monmap map")
    loligo_refuses(1, "flush-journal is not supported", "osd -i 0 --flush-journal")
    loligo_refuses(1, "has no effect", "osd -i 0 --osd-heartbeat-min-peers 2")
    loligo_refuses(1, "mkfs is not supported", "cloud --dir cloud --mkfs")
    loligo_refuses(1, "too many arguments", "agent --dir agent --cloud - --host h --fake stop")

    assert "name = osd.0" in loligo("osd -i 0 --show-config").splitlines()


def test_daemons_take_only_encrypted_sessions_if_told_so(stopped, background):
    set_mon_host(stopped, monitor_address("v2"))
    start_all(stopped, *ONLY_SECURE)
    run("rados -p objects put object -", stdin="two")

    osds = re.findall("(?m)^osd.*", stopped.ceph("osd dump"))
    assert len(osds) == 3
    for line in osds:
        assert re.search(" v2:.* v2:", line)
        assert "v1:" not in line

    _, host, port = monitor_address("v1").split(":")
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection((host, int(port)))

    # The client tries for ever.
    background.start("reader", "rados -p objects --ms-client-mode crc get object plain")
    wait_until("a refusal", lambda: any("connection modes are not allowed" in stopped.log(osd) for osd in OSDS))
    background.stop_all()
    assert not Path("plain").exists() or Path("plain").read_text() == ""


def test_osds_boot_and_say_goodbye_at_a_monitor_that_speaks_only_v1(stopped):
    v1 = monitor_address("v1")
    run("monmaptool map --rm a")
    run("monmaptool map --addv a", f"[{v1}]")
    loligo("mon -i a --inject-monmap map")
    set_mon_host(stopped, v1)
    loligo_refuses(1, "ms_bind_msgr1 is false", "mon -i a -f --ms-bind-msgr1=false")

    start_all(stopped)
    assert run("rados -p objects get object -") == "one"

    def departures():
        return re.findall("osd.0 marked down.*", stopped.ceph("log last 1000"))

    earlier = len(departures())
    stopped.kill("osd.0", by=signal.SIGTERM)
    stopped.wait_until_down(0)
    [reason] = wait_until("the cluster log", lambda: departures()[earlier:])
    assert "it said so" in reason
    loligo("rados -p objects put object -", stdin="two")


def test_an_osd_polls_after_a_lone_write_unless_told_not_to(stopped, background):
    def trace(osd):
        tracer = background.start(osd, "strace -e trace=sched_yield -o", f"{osd}.calls", "-p", stopped.pid(osd))
        wait_until("strace to attach", lambda: "attached" in background.log(osd))
        return tracer

    def has_polled(osd):
        # A lock that is contended yields too, but only a few times.
        return Path(f"{osd}.calls").read_text().count("sched_yield") >= 100

    def polls_after_a_write():
        loligo("rados -p objects put object -", stdin="two")
        return has_polled("osd.2")

    stopped.start("mon.a")
    stopped.start("osd.0")
    stopped.start("osd.1", "--osd-idle-poll-us", 0)
    stopped.start("osd.2", "--osd-idle-poll-us", 10000)
    stopped.wait_until_active(*OSDS)
    tracers = [trace("osd.1"), trace("osd.2")]

    wait_until("osd.2 to poll", polls_after_a_write)
    for tracer in tracers:
        tracer.terminate()
        tracer.wait(LIMIT_SECONDS)

    assert not has_polled("osd.1")
