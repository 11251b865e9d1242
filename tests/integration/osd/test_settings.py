"""An OSD uses the value that it reports, whichever source sets it: the monitors, ceph.conf, a flag or `tell`."""

import signal

import pytest

from harness.cluster import loligo, loligo_refuses
from harness.wait import wait_for

OPTION = "osd_max_object_size"
MIB = 1 << 20
PUT_AT = "rados -p objects put object - --offset"


@pytest.fixture
def lone_osd(own_cluster):
    cluster = own_cluster()
    cluster.up("--osds 1 --osd-size 1G")
    cluster.create_pool("objects", pgs=1)
    return cluster


def reported(cluster, option):
    return int(cluster.query("tell osd.0 config get", option)[option])


def check_limit(cluster, mib):
    """As the OSD reports it, and as it treats writes."""
    assert reported(cluster, OPTION) == mib * MIB
    loligo(PUT_AT, mib * MIB - 1, stdin="x")
    loligo_refuses(1, "File too large", PUT_AT, mib * MIB, stdin="x")


def change_at_monitors(cluster, verb, *value):
    cluster.ceph("config", verb, "osd", OPTION, *value)

    # The OSD may rightly ignore that change, so a later one shows that it has heard of it.
    later = reported(cluster, "osd_op_history_size") + 1
    cluster.ceph("config set osd osd_op_history_size", later)
    wait_for("the OSD to follow the monitors", lambda: reported(cluster, "osd_op_history_size"), later)


def restart(cluster, *flags):
    cluster.kill("osd.0", by=signal.SIGTERM)
    cluster.start("osd.0", *flags)
    cluster.wait_until_active("osd.0")


def test_tell_overrides_the_monitors_until_it_is_unset(lone_osd):
    change_at_monitors(lone_osd, "set", "2M")
    check_limit(lone_osd, 2)

    lone_osd.ceph("tell osd.0 config set", OPTION, "16M")
    change_at_monitors(lone_osd, "set", "3M")
    check_limit(lone_osd, 16)
    change_at_monitors(lone_osd, "rm")
    check_limit(lone_osd, 16)

    lone_osd.ceph("tell osd.0 config unset", OPTION)
    check_limit(lone_osd, 128)
    change_at_monitors(lone_osd, "set", "4M")
    check_limit(lone_osd, 4)


def test_the_file_overrides_the_monitors_and_a_flag_overrides_both(lone_osd):
    change_at_monitors(lone_osd, "set", "4M")
    with lone_osd.conf.open("a") as conf:
        conf.write(f"[osd.0]\n{OPTION} = 8M\n")

    restart(lone_osd)
    change_at_monitors(lone_osd, "set", "5M")
    check_limit(lone_osd, 8)

    restart(lone_osd, f"--{OPTION}", "9M")
    change_at_monitors(lone_osd, "set", "6M")
    check_limit(lone_osd, 9)


def test_a_refused_value_leaves_no_trace(cluster):
    before = reported(cluster, "osd_heartbeat_grace")

    loligo_refuses(22, "Invalid argument", "ceph tell osd.0 config set osd_heartbeat_grace 0")
    assert reported(cluster, "osd_heartbeat_grace") == before
