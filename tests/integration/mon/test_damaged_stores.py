"""Monitors and cloud nodes find damage in their stores, and repair it from the others."""

import json
import os
import shutil
import signal

from harness.built import LOLIGO
from harness.cloud import Login
from harness.cluster import loligo, loligo_refuses
from harness.process import attempt, is_running, succeeds
from harness.wait import wait_for, wait_until

# It fills pages of its own, which no other change rewrites.
SECRET = "correct-horse-battery-staple" * 400


def rot(folder, text):
    """Changes the first byte of each copy of a text in a member's store. False if there is none."""
    with open(folder / "store.db/state.redb", "r+b", buffering=0) as file:
        first, *rest = file.read().split(text.encode())
        at = len(first)
        for part in rest:
            os.pwrite(file.fileno(), b"#", at)
            at += len(text) + len(part)

        os.fsync(file.fileno())
        return bool(rest)


def wait_for_quorum(cluster, names):
    wait_for("the quorum", lambda: "".join(sorted(cluster.query("quorum_status")["quorum_names"])), names)


def wait_until_voting(cluster, name):
    """Asks the monitor itself, because the leader lists its former identity for a moment."""

    def is_voting():
        status = attempt(LOLIGO, "ceph", "daemon", cluster.dir / f"run/mon.{name}.asok", "mon_status")
        return status.returncode == 0 and json.loads(status.stdout)["state"] in ("peon", "leader")

    wait_until(f"the vote of mon.{name}", is_voting)


def wait_for_scrub(cluster, result):
    cluster.ceph("mon scrub")
    wait_until(result, lambda: result in cluster.ceph("log last 100"))


def test_monitors_replace_a_rotten_store_and_an_old_one(own_cluster):
    cluster = own_cluster()
    cluster.up("--mons 3 --osds 1 --osd-size 256M")
    wait_for_quorum(cluster, "abc")
    cluster.ceph("config-key set passphrase", SECRET)
    wait_for_scrub(cluster, "scrub ok on a,b,c")

    leader = cluster.query("quorum_status")["quorum_leader_name"]
    rotten, old = sorted(set("abc") - {leader})
    assert rot(cluster.dir / f"mon/ceph-{rotten}", SECRET)
    cluster.ceph("mon scrub")
    wait_until("the new store", (cluster.dir / f"mon/ceph-{rotten}/store.db.damaged-1").exists)
    wait_until_voting(cluster, rotten)

    store = cluster.dir / f"mon/ceph-{old}/store.db"

    def has_later_change():
        return succeeds("grep -q config-key/later", store / "state.redb")

    cluster.kill(f"mon.{old}", by=signal.SIGTERM)
    shutil.copytree(store, "copy")
    cluster.ceph("config-key set later 1")
    cluster.start(f"mon.{old}")
    wait_until("the later change", has_later_change)
    cluster.ceph("config-key set later 2")

    cluster.kill(f"mon.{old}")
    shutil.rmtree(store)
    shutil.copytree("copy", store)
    cluster.start(f"mon.{old}")

    # The leader has it replace its store. After an election, the next one would only send the missing entries.
    wait_until("the later change", has_later_change)
    wait_until_voting(cluster, old)

    cluster.kill(f"mon.{leader}")
    assert cluster.ceph("config-key get passphrase").strip() == SECRET
    assert cluster.ceph("config-key get later").strip() == "2"


def test_a_lone_monitor_reports_rot_and_does_not_start_on_it(own_cluster):
    cluster = own_cluster()
    cluster.up("--osds 1 --osd-size 256M")
    cluster.ceph("config-key set passphrase", SECRET)
    wait_for_scrub(cluster, "scrub ok on a")

    assert rot(cluster.dir / "mon/ceph-a", SECRET)
    cluster.ceph("mon scrub")
    wait_until("the health check", lambda: "MON_STORE_DAMAGED" in cluster.health_checks())
    assert cluster.ceph("config-key get passphrase").strip() == SECRET

    cluster.kill("osd.0", "mon.a")
    loligo_refuses(1, "is damaged", "mon -f -i a")


def test_a_monitor_stops_when_its_disk_is_critically_full(own_cluster):
    cluster = own_cluster()
    cluster.up("--osds 1 --osd-size 256M")
    pid = cluster.pid("mon.a")
    cluster.kill("osd.0")
    cluster.killed.add("mon.a")

    attempt(LOLIGO, "ceph", "daemon", cluster.dir / "run/mon.a.asok", "config", "set", "mon_data_avail_crit", "100")
    wait_until("the monitor's end", lambda: not is_running(pid))
    loligo_refuses(1, "mon_data_avail_crit is 100%", "mon -f -i a --mon-data-avail-crit 100")


def test_a_cloud_node_replaces_its_damaged_store(own_cluster):
    cluster = own_cluster()
    cluster.up("--cloud --fake-hypervisor --members 3 --osds 1 --osd-size 256M")
    cloud = Login.administrator(cluster.dir / "cloud")
    cloud.ok("POST", "/identity/v3/projects", {"project": {"name": "kept"}})

    def roles():
        return sorted(line.split()[1] for line in loligo("cloud member list --dir", cluster.dir).splitlines()[1:4])

    def identity():
        members = json.loads((cluster.dir / "cloud.b/member.json").read_text())["members"]
        return next(member["node"] for member in members if member["name"] == "b")

    former = wait_until("the node's identity", identity)
    cluster.kill("cloud.b")
    assert rot(cluster.dir / "cloud.b", "paxos/version")
    cluster.up()
    assert (cluster.dir / "cloud.b/store.db.damaged-1").exists()
    wait_until("the new identity", lambda: identity() != former)
    wait_for("the node's return", roles, ["follower", "follower", "leader"])

    cluster.kill("cloud.c")
    wait_for("a quorum with the repaired node", roles, ["down", "follower", "leader"])
    assert "kept" in str(cloud.ok("GET", "/identity/v3/projects"))


def test_an_interrupted_restore_begins_no_empty_cloud(own_cluster, tmp_path):
    cluster = own_cluster()
    cluster.up("--cloud --fake-hypervisor --osds 1 --osd-size 256M")
    loligo("cloud backup records --dir", cluster.dir)
    cluster.down()

    # The restore ends just before it writes the store.
    folder = tmp_path / "restored"
    folder.mkdir()
    (folder / "store.db.new").touch()
    loligo_refuses(1, "store.db.new", "cloud restore records --dir", folder)
    (folder / "store.db.new").unlink()

    loligo_refuses(1, "was interrupted", "cloud -f --listen 127.0.0.1:0 --dir", folder)
    loligo("cloud restore records --dir", folder)
