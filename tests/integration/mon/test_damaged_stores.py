"""Monitors and cloud nodes find damage in their stores, and repair it from the others."""

import contextlib
import json
import os
import shutil
import signal

import pytest

from harness.built import LOLIGO
from harness.cloud import Login
from harness.cluster import loligo, loligo_refuses
from harness.process import attempt, succeeds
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
    wait_until("the warning", lambda: "MON_STORE_REPLACED" in cluster.health_checks())
    shutil.rmtree(cluster.dir / f"mon/ceph-{rotten}/store.db.damaged-1")
    wait_until("the end of the warning", lambda: "MON_STORE_REPLACED" not in cluster.health_checks())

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


@pytest.mark.long
def test_two_monitors_that_go_back_together_keep_their_identities(own_cluster):
    cluster = own_cluster()
    cluster.up("--mons 3 --osds 1 --osd-size 256M")
    wait_for_quorum(cluster, "abc")
    followers = sorted(set("abc") - {cluster.query("quorum_status")["quorum_leader_name"]})

    for name in followers:
        os.kill(cluster.pid(f"mon.{name}"), signal.SIGSTOP)
        shutil.copytree(cluster.dir / f"mon/ceph-{name}/store.db", f"copy.{name}")
        os.kill(cluster.pid(f"mon.{name}"), signal.SIGCONT)
    cluster.ceph("config-key set later 1")

    cluster.kill(*(f"mon.{name}" for name in followers))
    for name in followers:
        shutil.rmtree(cluster.dir / f"mon/ceph-{name}/store.db")
        shutil.move(f"copy.{name}", cluster.dir / f"mon/ceph-{name}/store.db")

    def has_quorum_under_a_supervisor():
        for name in followers:
            attempt(LOLIGO, "mon", "-i", name)
        return succeeds("timeout 3", LOLIGO, "ceph", "config-key", "set", "latest", "1")

    wait_until("the quorum", has_quorum_under_a_supervisor)
    assert cluster.ceph("config-key get later").strip() == "1"
    assert list(cluster.dir.glob("mon/*/store.db.damaged-*")) == []


def test_a_monitor_reports_a_critically_full_disk_and_does_not_start_on_it(own_cluster):
    cluster = own_cluster()
    cluster.up("--osds 1 --osd-size 256M")

    attempt(LOLIGO, "ceph", "daemon", cluster.dir / "run/mon.a.asok", "config", "set", "mon_data_avail_crit", "100")
    wait_until("the health check", lambda: "MON_DISK_CRIT" in cluster.health_checks())

    cluster.kill("osd.0", "mon.a")
    loligo_refuses(1, "mon_data_avail_crit is 100%", "mon -f -i a --mon-data-avail-crit 100")


def test_a_cloud_node_replaces_its_damaged_store(own_cluster):
    cluster = own_cluster()
    cluster.up("--cloud --fake-hypervisor --members 3 --osds 1 --osd-size 256M")
    cloud = Login.administrator(cluster.dir / "cloud")
    cloud.ok("POST", "/identity/v3/projects", {"project": {"name": "kept"}})

    def roles():
        # The command fails during an election.
        listed = attempt(LOLIGO, "cloud", "member", "list", "--dir", cluster.dir).stdout.decode()
        return sorted(line.split()[1] for line in listed.splitlines()[1:4])

    def projects():
        # The shared address moves with the leader.
        with contextlib.suppress(ConnectionError):
            return cloud.ask("GET", "/identity/v3/projects")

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
    wait_until("the project", lambda: "kept" in str(projects()))


def test_a_lone_cloud_node_that_has_lost_its_store_begins_no_empty_cloud(own_cluster):
    cluster = own_cluster()
    cluster.up("--cloud --fake-hypervisor --osds 1 --osd-size 256M")
    loligo("cloud backup records --dir", cluster.dir)
    cluster.kill("cloud")

    folder = cluster.dir / "cloud"
    shutil.rmtree(folder / "store.db")
    loligo_refuses(1, "has lost its store", "cloud -f --listen 127.0.0.1:0 --dir", folder)

    shutil.rmtree(folder)
    loligo_refuses(1, "has lost its store", "up --dir", cluster.dir)

    loligo("cloud restore records --dir", folder)
    cluster.up()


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
