"""`loligo up` as the keeper of one machine's daemons."""

import os
import shutil
import signal
import subprocess
from pathlib import Path

from harness import process
from harness.built import LOLIGO
from harness.cluster import loligo_refuses
from harness.wait import wait_until

CLOUD = "--cloud --fake-hypervisor --osd-size 1G"


def answer_to_set(cluster, *words):
    done = process.attempt(LOLIGO, "ceph", "-c", cluster.conf, "config", "set", *words)
    assert done.returncode == 0, done.stderr
    return done.stderr.decode().strip()


def test_config_set_says_when_its_value_has_no_effect(cluster):
    for who, name, value, expected in [
        ("mon", "mon_data_avail_warn", "7", "no effect on mon.a: a value from ceph.conf overrides it"),
        ("osd.1", "osd_pool_default_min_size", "1", "no effect on osd.1: a value from ceph.conf"),
        ("mgr", "mon_target_pg_per_osd", "100", "set it for mon"),
        ("mon", "mon_osd_full_ratio", "0.95", "when a cluster is created"),
        ("client.nobody", "keyring", "/nowhere", "set it in ceph.conf"),
    ]:
        assert expected in answer_to_set(cluster, who, name, value)
        cluster.ceph("config rm", who, name)

    # The file has the same value, or sets it for other daemons.
    for who, value in [("mon", "2"), ("osd", "7")]:
        assert answer_to_set(cluster, who, "mon_data_avail_warn", value) == ""
        cluster.ceph("config rm", who, "mon_data_avail_warn")


def test_a_cloud_starts_without_a_bad_osd_and_is_kept_running(own_cluster):
    cluster = own_cluster()
    cluster.up(CLOUD)
    cluster.down()
    (cluster.dir / "osd/ceph-1/block").unlink()

    loligo_refuses(1, "osd.1 died", "up --dir", cluster.dir)
    assert process.is_running(cluster.pid("cloud"))
    assert process.is_running(cluster.pid("agent"))

    with open("said", "w") as said:
        keeper = subprocess.Popen([LOLIGO, "up", "--dir", cluster.dir, "--foreground"], stdout=said, stderr=said)
    try:
        wait_until("the keeper to miss the OSD", lambda: "osd.1 has ended" in Path("said").read_text())

        agent = cluster.pid("agent")
        cluster.kill("agent")
        pid_file = cluster.dir / "run/agent.pid"
        wait_until("a new agent", lambda: pid_file.exists() and pid_file.read_text().strip() not in ["", str(agent)])

        logs = cluster.dir / "log"
        for number in range(1, 5):
            (logs / f"mon.a.log.{number}").write_text(str(number))
        for name in ["mon.a.log", "mon.a.out"]:
            os.truncate(logs / name, 64 << 20)

        wait_until("the old log", lambda: not (logs / "mon.a.log").exists() or (logs / "mon.a.log").stat().st_size < 1 << 20)
        wait_until("the monitor to open a new log", (logs / "mon.a.log").exists)
        wait_until("an empty output", lambda: (logs / "mon.a.out").stat().st_size < 1 << 20)
        assert [(logs / name).stat().st_size >= 64 << 20 for name in ["mon.a.log.1", "mon.a.out.1"]] == [True, True]
        assert (logs / "mon.a.log.4").read_text() == "3"
        assert not (logs / "mon.a.log.5").exists()

        # The cloud has logs that bear no daemon's name.
        os.truncate(logs / "cloud.logins.log", 64 << 20)
        wait_until("the old log of logins", (logs / "cloud.logins.log.1").exists)
        wait_until("the cloud to open a new one", (logs / "cloud.logins.log").exists)
    finally:
        keeper.send_signal(signal.SIGTERM)
        assert keeper.wait() == 0

    # Nothing could use a storage without OSDs.
    for osd in [0, 2]:
        shutil.move(cluster.dir / f"osd/ceph-{osd}/block", f"block{osd}")
    cluster.killed.update(["mon.a", "osd.0", "osd.1", "osd.2"])
    loligo_refuses(1, "osd.2 died", "up --dir", cluster.dir)
    assert "cloud" not in cluster.daemons()
