"""See alerts.sh. The steward of `up` makes a round each second, so it repeats itself every 12 seconds."""

import json
import os
import signal
import socket
import time
from pathlib import Path

from services import Alertmanager, Mock, paste
from stewards import T, ceph, checks, loligo, say, until

OWN, IS_LONG = os.environ["OWN"], os.environ.get("LOLIGO_LONG")
CHATS = ["slack", "teams", "google-chat"]
NEVER = ["--when", "every 5000w"]
# More than the time between two heartbeats. Only a pause can show that none comes.
SILENCE = 15


def send_signal(daemon, number):
    os.kill(int(Path(f"{OWN}/run/{daemon}.pid").read_text()), number)


def heartbeats():
    return len(mock.requests["watchdog"])


def await_heartbeat():
    before = heartbeats()
    until("a heartbeat comes", lambda: heartbeats() > before)


def notified(status):
    """The checks that Alertmanager has passed on to its own receiver."""
    groups = [json.loads(request.body) for request in mock.requests["receiver"]]
    return {alert["labels"]["alertname"] for group in groups for alert in group["alerts"] if alert["status"] == status}


def await_request(name, text):
    return until(f"{name} is sent {text!r}", lambda: [r for r in mock.requests[name] if text in r.body])[0]


def schedules():
    return json.loads(loligo("schedule", "list", "--json"))["schedules"]


def each_service_gets_its_form():
    Path(f"{T}/token").write_text("tk_secret\n")
    mock.add_target("generic")
    for name in CHATS:
        mock.add_target(name, "--format", name)
    mock.add_target("ntfy", "--format", "ntfy", "--token-file", f"{T}/token")
    mock.add_target("watchdog", "--format", "heartbeat")
    loligo("notify", "add", "prometheus", "--webhook", alertmanager.url)

    loligo("notify", "test")
    assert mock.await_entry("problems", "TEST")["title"].startswith(f"[loligo {socket.gethostname().split('.')[0]}] Test")
    assert alertmanager.active("TEST")

    loligo("notify", "name", "berlin")
    loligo("ceph", "osd", "set", "noout")
    subject = "[loligo berlin] Warning: noout flag(s) set"
    alert = mock.await_entry("problems", "OSDMAP_FLAGS")
    assert alert["title"] == subject, alert
    [command] = alert["commands"]

    slack, teams, google = (json.loads(await_request(name, command).body) for name in CHATS)
    assert slack["text"] == subject, slack
    assert teams["attachments"][0]["content"]["body"][0]["inlines"][0]["text"] == subject, teams
    assert list(google) == ["text"], google
    ntfy = await_request("ntfy", command)
    assert (ntfy.headers["x-title"], ntfy.headers["authorization"]) == (subject, "Bearer tk_secret"), ntfy.headers
    return command


def alertmanager_holds_an_alert_and_resolves_it(command):
    [first] = until("Alertmanager has the alert", lambda: alertmanager.active("OSDMAP_FLAGS"))
    labels = {"alertname": "OSDMAP_FLAGS", "cluster": "berlin", "fsid": ceph("fsid")["fsid"], "severity": "warning"}
    assert first["labels"] == labels, first
    until("it passes the alert on", lambda: "OSDMAP_FLAGS" in notified("firing"))

    until("the alert is repeated", lambda: alertmanager.active("OSDMAP_FLAGS")[0]["endsAt"] > first["endsAt"])
    [held] = alertmanager.active("OSDMAP_FLAGS")
    assert (held["fingerprint"], held["startsAt"]) == (first["fingerprint"], first["startsAt"]), held
    assert "OSDMAP_FLAGS" not in notified("resolved")

    if IS_LONG:
        say("  also across its restart, and across a new name of the cluster")
        alertmanager.process.kill()
        alertmanager.process.wait()
        until("its loss is in the health", lambda: "NOTIFY_FAILED" in checks())
        alertmanager.start()
        until("it has the alert again", lambda: alertmanager.active("OSDMAP_FLAGS"))
        mock.await_entry("resolved", "NOTIFY_FAILED")
        for name in "paris", "berlin":
            loligo("notify", "name", name)
            until(
                "it has the alert only under the new name",
                lambda name=name: [alert["labels"]["cluster"] for alert in alertmanager.active("OSDMAP_FLAGS")] == [name],
            )
        mock.requests["receiver"].clear()

    paste([command])
    title = mock.await_entry("resolved", "OSDMAP_FLAGS")["title"]
    assert title == "[loligo berlin] All clear: the alert OSDMAP_FLAGS is over", title
    until("Alertmanager resolves it", lambda: not alertmanager.active("OSDMAP_FLAGS"))
    until("and says so", lambda: "OSDMAP_FLAGS" in notified("resolved"))


def an_empty_schedule_warns():
    loligo("ceph", "osd", "pool", "create", "p", "1")
    loligo("ceph", "osd", "pool", "application", "enable", "p", "rbd")
    loligo("backup", "store", "add", "nfs", "--url", f"{T}/store", "--key-file", f"{T}/key")
    add = ["schedule", "add", "nightly", "backup", "pool:p", "--store", "nfs", *NEVER]
    assert "keep nothing" in loligo(*add, "--keep", "daily=0", code=2)
    loligo(*add)

    assert loligo("schedule", "run", "nightly").startswith("0 backups made")
    assert " EMPTY: " in loligo("schedule", "list")
    alert = mock.await_entry("problems", "SCHEDULE_EMPTY")
    assert "schedule nightly found nothing to save" in alert["title"], alert

    loligo("rbd", "create", "--size", "1M", "p/disk")
    paste(alert["commands"])
    mock.await_entry("resolved", "SCHEDULE_EMPTY")


def a_run_by_hand_leaves_the_scheduled_backup():
    def times():
        return [b["time"] for b in json.loads(loligo("backup", "list", "--json")) if b["schedule"] == "once"]

    # A schedule runs only for instants after the steward has first seen it.
    add = ["schedule", "add", "once", "backup", "rbd:p/disk", "--store", "nfs", "--keep", "last=1", "--when"]
    loligo(*add, "every 5000w")
    until("the steward knows it", lambda: "once" in json.loads(loligo("schedule", "list", "--json"))["runs"])
    instant = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 1))
    loligo(*add, f"every 5000w from {instant}")
    until("it has run", lambda: times() == [instant])

    assert loligo("schedule", "run", "once").startswith("1 backup made, 0 removed")
    assert loligo("schedule", "run", "once").startswith("1 backup made, 1 removed")
    assert len(times()) == 2
    assert times()[0] == instant


def a_store_is_verified():
    assert schedules()["verify:nfs"]["when"] == "weekly sun 12:00"
    assert "nfs: never verified" in loligo("ceph", "-s")
    loligo("schedule", "run", "verify:nfs")
    assert loligo("backup", "store", "list").rstrip().endswith("Z ok")

    record = ceph("config-key", "get", "steward/verified/nfs")
    assert ceph("status")["backup_stores"] == [{"name": "nfs", "verified": {"time": record["time"], "is_whole": True}}]
    assert time.strftime("nfs: verified at %Y-%m-%dT%H:%M:%SZ", time.gmtime(record["time"])) in loligo("ceph", "-s")

    loligo("ceph", "config-key", "set", "steward/verified/nfs", json.dumps(record | {"time": 0}))
    alert = mock.await_entry("problems", "VERIFY_OVERDUE")
    assert "last verified at 1970-01-01" in checks()["VERIFY_OVERDUE"][0]
    assert alert["commands"] == [f"loligo schedule run verify:nfs --dir {OWN}"], alert

    say("  a verification by hand finds damage")
    pack = next(Path(T, "store/data").glob("*/*"))
    pack.rename(Path(T, "pack"))
    loligo("backup", "verify", code=1)
    assert "nfs: found DAMAGED at" in loligo("ceph", "-s")
    alert = mock.await_entry("problems", "BACKUP_STORE_DAMAGED")
    mock.await_entry("resolved", "VERIFY_OVERDUE")

    Path(T, "pack").rename(pack)
    paste(alert["commands"])
    mock.await_entry("resolved", "BACKUP_STORE_DAMAGED")

    loligo("schedule", "add", "own", "verify", "--store", "nfs", *NEVER)
    assert "verify:nfs" not in schedules()
    loligo("schedule", "remove", "own")
    assert "verify:nfs" in schedules()
    loligo("schedule", "remove", "verify:nfs")
    assert "verify:nfs" not in schedules()


def heartbeats_stop_with_the_steward():
    mock.statuses["watchdog"] = 404
    assert "watchdog gets no heartbeats" in mock.await_entry("problems", "HEARTBEAT_FAILED")["title"]
    del mock.statuses["watchdog"]
    await_heartbeat()
    assert {(request.method, request.body) for request in mock.requests["watchdog"]} == {("GET", "")}

    if IS_LONG:
        say("  and with the quorum")
        await_heartbeat()
        send_signal("mon.a", signal.SIGKILL)
        before = heartbeats()
        alert = mock.await_entry("problems", "MON_QUORUM_LOST")
        time.sleep(SILENCE)
        assert heartbeats() == before
        paste(alert["commands"])
        await_heartbeat()

    send_signal("steward", signal.SIGKILL)
    before = heartbeats()
    time.sleep(2 * SILENCE if IS_LONG else SILENCE)
    assert heartbeats() == before

    loligo("up", "--dir", OWN)
    await_heartbeat()
    if IS_LONG:
        alert = mock.await_entry("resolved", "STEWARD_DOWN")
        assert alert["title"] == "[loligo berlin] Resolved: the steward runs again, after an outage", alert


mock = Mock()
alertmanager = Alertmanager(f"{mock.url}/receiver")
# The room on this machine, and its clock under load, are not the cluster's doing.
for code in "MON_DISK_LOW", "MON_SLOW", "OSD_SLOW_DISK", "SLOW_OPS", "PG_AVAILABILITY", "POOL_NO_REDUNDANCY":
    loligo("ceph", "health", "mute", code, "--sticky")
loligo("notify", "damping", "--after", "1s", "--clear-after", "1s")

say("each service gets its form")
unset = each_service_gets_its_form()
say("Alertmanager holds an alert, and resolves it")
alertmanager_holds_an_alert_and_resolves_it(unset)
for part in [
    an_empty_schedule_warns,
    a_run_by_hand_leaves_the_scheduled_backup,
    a_store_is_verified,
    heartbeats_stop_with_the_steward,
]:
    say(part.__name__.replace("_", " "))
    part()
