"""Alerts to a real Alertmanager and to mocks of the chats, heartbeats, empty schedules, and the verification of stores.

The steward of `up` makes a round each second, so it repeats itself every 12 seconds. Tests that wait for that are long.
"""

import json
import socket
import time
from pathlib import Path

import pytest

from harness.alert_receivers import Alertmanager, Mock, paste
from harness.backups import NEVER, Store, write_noise
from harness.cluster import loligo, loligo_refuses
from harness.wait import wait_for, wait_until

CHATS = ["slack", "teams", "google-chat"]
FLAGS = "OSDMAP_FLAGS"
# More than the time between two heartbeats. Only a pause can show that none comes.
SILENCE = 15


def schedules(part="schedules"):
    return json.loads(loligo("schedule list --json"))[part]


def timestamp(seconds):
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(seconds))


def heartbeats(mock):
    return len(mock.requests["watchdog"])


def await_heartbeat(mock):
    before = heartbeats(mock)
    wait_until("a heartbeat", lambda: heartbeats(mock) > before)


@pytest.fixture
def cluster(own_cluster):
    cluster = own_cluster()
    cluster.up("--osds 1 --osd-size 1G --steward")

    # The room on this machine, and its clock under load, are not the cluster's doing.
    for code in "MON_DISK_LOW", "MON_SLOW", "OSD_SLOW_DISK", "SLOW_OPS", "PG_AVAILABILITY", "POOL_NO_REDUNDANCY":
        cluster.ceph("health mute --sticky", code)
    loligo("notify damping --after 1s --clear-after 1s")
    return cluster


@pytest.fixture
def mock(cluster, tmp_path):
    mock = Mock(tmp_path)
    mock.add_target("generic")
    yield mock
    mock.close()


@pytest.fixture
def alertmanager(background, mock):
    alertmanager = Alertmanager(background, mock)
    loligo("notify add prometheus --webhook", alertmanager.url)
    return alertmanager


@pytest.fixture
def store(cluster, tmp_path):
    """The store `nfs`, and the empty pool `p`."""
    cluster.create_pool("p", pgs=1)
    store = Store(tmp_path / "store", tmp_path / "key")
    store.backup("store add nfs")
    return store


def raise_alert(cluster, mock):
    loligo("notify name berlin")
    cluster.ceph("osd set noout")
    return mock.await_entry("problems", FLAGS)


def end_alert(alert, mock, alertmanager):
    paste(alert["commands"])
    assert mock.await_entry("resolved", FLAGS)["title"] == f"[loligo berlin] All clear: the alert {FLAGS} is over"
    wait_for("its end in Alertmanager", lambda: alertmanager.active(FLAGS), [])
    wait_until("Alertmanager's all-clear", lambda: FLAGS in alertmanager.passed_on("resolved"))


def test_each_service_gets_its_form(cluster, mock, alertmanager):
    Path("token").write_text("tk_secret\n")
    for name in CHATS:
        mock.add_target(name, "--format", name)
    mock.add_target("ntfy", "--format", "ntfy", "--token-file", "token")
    mock.add_target("watchdog", "--format", "heartbeat")

    loligo("notify test")
    assert mock.await_entry("problems", "TEST")["title"].startswith(f"[loligo {socket.gethostname().split('.')[0]}] Test")
    assert alertmanager.active("TEST")

    subject = "[loligo berlin] Warning: noout flag(s) set"
    alert = raise_alert(cluster, mock)
    assert alert["title"] == subject
    [command] = alert["commands"]

    slack, teams, google = (json.loads(mock.await_request(name, command).body) for name in CHATS)
    assert slack["text"] == subject
    assert teams["attachments"][0]["content"]["body"][0]["inlines"][0]["text"] == subject
    assert list(google) == ["text"]

    ntfy = mock.await_request("ntfy", command)
    assert ntfy.headers["x-title"] == subject
    assert ntfy.headers["authorization"] == "Bearer tk_secret"

    wait_until("a heartbeat beside that of `notify test`", lambda: heartbeats(mock) > 1)
    assert {(request.method, request.body) for request in mock.requests["watchdog"]} == {("GET", "")}


def test_alertmanager_passes_an_alert_on_and_resolves_it(cluster, mock, alertmanager):
    alert = raise_alert(cluster, mock)
    [held] = wait_until("the alert in Alertmanager", lambda: alertmanager.active(FLAGS))
    fsid = cluster.query("fsid")["fsid"]
    assert held["labels"] == {"alertname": FLAGS, "cluster": "berlin", "fsid": fsid, "severity": "warning"}
    wait_until("Alertmanager's notification", lambda: FLAGS in alertmanager.passed_on("firing"))

    end_alert(alert, mock, alertmanager)


@pytest.mark.long
def test_alertmanager_holds_an_alert_across_its_restart_and_a_new_name_of_the_cluster(cluster, mock, alertmanager):
    alert = raise_alert(cluster, mock)
    [first] = wait_until("the alert in Alertmanager", lambda: alertmanager.active(FLAGS))
    wait_until("its repetition", lambda: alertmanager.active(FLAGS)[0]["endsAt"] > first["endsAt"])
    [held] = alertmanager.active(FLAGS)
    assert held["fingerprint"] == first["fingerprint"]
    assert held["startsAt"] == first["startsAt"]
    assert FLAGS not in alertmanager.passed_on("resolved")

    alertmanager.process.kill()
    alertmanager.process.wait()
    wait_until("its loss in the health", lambda: "NOTIFY_FAILED" in cluster.health_checks())
    alertmanager.start()
    wait_until("the alert in the new Alertmanager", lambda: alertmanager.active(FLAGS))
    mock.await_entry("resolved", "NOTIFY_FAILED")

    for name in "paris", "berlin":
        loligo("notify name", name)
        wait_for("the alert's names", lambda: [held["labels"]["cluster"] for held in alertmanager.active(FLAGS)], [name])

    mock.requests["receiver"].clear()
    end_alert(alert, mock, alertmanager)


def test_an_empty_schedule_warns(mock, store):
    add = ["schedule add nightly backup pool:p --store nfs", *NEVER]
    loligo_refuses(2, "keep nothing", *add, "--keep", "daily=0")
    loligo(*add)

    assert loligo("schedule run nightly").startswith("0 backups made")
    assert " EMPTY: " in loligo("schedule list")
    alert = mock.await_entry("problems", "SCHEDULE_EMPTY")
    assert "schedule nightly found nothing to save" in alert["title"]

    loligo("rbd create --size 1M p/disk")
    paste(alert["commands"])
    mock.await_entry("resolved", "SCHEDULE_EMPTY")


def test_a_run_by_hand_leaves_the_scheduled_backup(store):
    def times():
        return [backup["time"] for backup in json.loads(loligo("backup list --json"))]

    # A schedule runs only for instants after the steward has first seen it.
    loligo("rbd create --size 1M p/disk")
    add = "schedule add once backup rbd:p/disk --store nfs --keep last=1"
    loligo(add, *NEVER)
    wait_until("the steward to know it", lambda: "once" in schedules("runs"))
    instant = timestamp(time.time() + 1)
    loligo(add, "--when", f"every 5000w from {instant}")
    wait_for("the scheduled backup", times, [instant])

    # The backup stays a scheduled one although the schedule gets another time.
    loligo(add, *NEVER)
    assert loligo("schedule run once").startswith("1 backup made, 0 removed")
    assert loligo("schedule run once").startswith("1 backup made, 1 removed")
    assert len(times()) == 2
    assert times()[0] == instant

    loligo("schedule add once backup rbd:p/disk --store nfs --keep daily=1", *NEVER)
    assert loligo("schedule run once").startswith("1 backup made, 0 removed")


def test_retention_keeps_a_whole_backup_in_place_of_a_damaged_one(store):
    loligo("rbd create --size 8M p/disk")
    loligo("schedule add nightly backup rbd:p/disk --store nfs --keep last=2", *NEVER)
    loligo("schedule run nightly")
    whole = store.newest()

    write_noise("p/disk")
    loligo("schedule run nightly")
    store.packs()[-1].unlink()

    write_noise("p/disk")
    loligo_refuses(1, "have lost data", "schedule run nightly")
    assert whole in [backup["id"] for backup in store.backups()]


def test_a_store_is_not_created_below_a_missing_folder(cluster, tmp_path):
    mistyped = Store(tmp_path / "nsa/backups", tmp_path / "key")
    mistyped.refuses("nsa does not exist", "store add nas")
    assert not mistyped.folder.parent.exists()
    assert not mistyped.key.exists()


def test_a_store_is_verified_by_default_and_warns_when_that_is_overdue_or_finds_damage(cluster, mock, store):
    loligo("rbd create --size 1M p/disk")
    loligo("backup create rbd:p/disk")
    assert schedules()["verify:nfs"]["when"] == "weekly sun 12:00"
    assert "nfs: never verified" in cluster.ceph("-s")

    loligo("schedule run verify:nfs")
    assert loligo("backup store list").rstrip().endswith("Z ok")
    record = cluster.query("config-key get steward/verified/nfs")
    assert cluster.query("status")["backup_stores"] == [{"name": "nfs", "verified": {"time": record["time"], "is_whole": True}}]
    assert f"nfs: verified at {timestamp(record['time'])}" in cluster.ceph("-s")

    cluster.ceph("config-key set steward/verified/nfs", json.dumps(record | {"time": 0}))
    alert = mock.await_entry("problems", "VERIFY_OVERDUE")
    assert "last verified at 1970-01-01" in cluster.health_checks()["VERIFY_OVERDUE"][0]
    assert alert["commands"] == [f"loligo schedule run verify:nfs --dir {cluster.dir}"]

    pack = store.packs()[0]
    pack.rename("pack")
    loligo_refuses(1, "", "backup verify")
    assert "nfs: found DAMAGED at" in cluster.ceph("-s")
    alert = mock.await_entry("problems", "BACKUP_STORE_DAMAGED")
    mock.await_entry("resolved", "VERIFY_OVERDUE")

    Path("pack").rename(pack)
    paste(alert["commands"])
    mock.await_entry("resolved", "BACKUP_STORE_DAMAGED")

    loligo("schedule add own verify --store nfs", *NEVER)
    assert "verify:nfs" not in schedules()
    loligo("schedule remove own")
    assert "verify:nfs" in schedules()
    loligo("schedule remove verify:nfs")
    assert "verify:nfs" not in schedules()


@pytest.mark.long
def test_a_heartbeat_that_fails_warns_and_is_sent_again(mock):
    mock.add_target("watchdog", "--format", "heartbeat")
    await_heartbeat(mock)

    mock.statuses["watchdog"] = 404
    assert "watchdog gets no heartbeats" in mock.await_entry("problems", "HEARTBEAT_FAILED")["title"]
    del mock.statuses["watchdog"]
    await_heartbeat(mock)


@pytest.mark.long
def test_heartbeats_stop_with_the_quorum(cluster, mock):
    mock.add_target("watchdog", "--format", "heartbeat")
    await_heartbeat(mock)

    cluster.kill("mon.a")
    before = heartbeats(mock)
    alert = mock.await_entry("problems", "MON_QUORUM_LOST")
    time.sleep(SILENCE)
    assert heartbeats(mock) == before

    paste(alert["commands"])
    await_heartbeat(mock)


@pytest.mark.long
def test_heartbeats_stop_with_the_steward_which_then_tells_of_its_absence(cluster, mock):
    loligo("notify name berlin")
    mock.add_target("watchdog", "--format", "heartbeat")
    await_heartbeat(mock)

    cluster.kill("steward")
    before = heartbeats(mock)
    time.sleep(2 * SILENCE)
    assert heartbeats(mock) == before

    cluster.up()
    wait_until("a heartbeat", lambda: heartbeats(mock) > before)
    alert = mock.await_entry("resolved", "STEWARD_DOWN")
    assert alert["title"] == "[loligo berlin] Resolved: the steward runs again, after an outage"
