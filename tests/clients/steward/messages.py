"""See messages.sh."""

import json
import os
import signal
import tarfile
from pathlib import Path

from inbox import HOOK_PATH, PASSWORD, Inbox
from stewards import T, ceph, checks, leader, loligo, run, runs, say, start_steward, until

OWN, IS_LONG = os.environ["OWN"], os.environ.get("LOLIGO_LONG")


def kill(daemon):
    os.kill(int(Path(f"{OWN}/run/{daemon}.pid").read_text()), signal.SIGKILL)


def expect(*wanted):
    return inbox.expect(until, *wanted)


def await_noted():
    """A message that is sent, and not yet noted as such, comes again after a failover."""
    until("it is noted as sent", lambda: not ceph("config-key", "get", "steward/state")["ledger"]["outbox"])


def scrape(**log):
    health = {"critical_warning": 0, "percentage_used": 3, "media_errors": 0} | log
    report = {"serial_number": "S123", "smart_status": {"passed": True}, "nvme_smart_health_information_log": health}
    Path(f"{T}/smart.json").write_text(json.dumps(report))
    loligo("volume", "smart", "--osds", f"{OWN}/osd")
    run("ceph", "device", "scrape-health-metrics")


inbox, stewards = Inbox(T, "127.0.0.1"), {name: start_steward(name) for name in "abc"}
until("a steward leads", leader)
Path(f"{T}/password").write_text(PASSWORD + "\r\n")
# The room on this machine, and its clock under load, are not the cluster's doing.
for code in "MON_DISK_LOW", "MON_CLOCK_SKEW", "MON_SLOW", "OSD_SLOW_DISK", "SLOW_OPS", "PG_AVAILABILITY":
    loligo("ceph", "health", "mute", code, "--sticky")
loligo("notify", "damping", "--after", "2s", "--clear-after", "2s")

say("the ways")
mail = ["notify", "add", "mail", "--mail", "ops@example.org", "--smtp", inbox.smtp, "--user", "ops", "--password-file"]
loligo(*mail, f"{T}/password")
assert "certificate" in loligo("notify", "test", code=1), "an unknown CA is trusted"
loligo(*mail, f"{T}/password", "--ca-file", f"{T}/ca.pem")
loligo("notify", "add", "chat", "--webhook", inbox.webhook, "--ca-file", f"{T}/ca.pem")
loligo("notify", "test")
expect("+TEST")
assert inbox.user_agent.startswith("loligo/"), f"the webhook's User-Agent is {inbox.user_agent!r}"
assert HOOK_PATH not in loligo("notify", "list")

say("an OSD dies")
kill("osd.1")
assert expect("+OSD_DOWN")["problems"][0]["subject"] == "osd.1"
if IS_LONG:
    await_noted()
    first = leader()
    stewards[first].kill()
    until("another steward leads", lambda: leader() != first)
    stewards[first] = start_steward(first)
loligo("up", "--dir", OWN, "--no-wait")
assert "] All clear: the outage of osd.1 is over\n" in expect("-OSD_DOWN")["text"]

say("a disk wears out, a certificate ends, and a backup fails")
scrape()
until("the wear is known", lambda: ceph("device", "ls")[0].get("wear_level") == 0.03)
assert "3%" in run("ceph", "device", "ls") and "DEVICE_WEAR" not in checks()
scrape(percentage_used=95, media_errors=2)
text = expect("+DEVICE_HEALTH", "+DEVICE_WEAR")["text"]
assert "serial number S123, slot /dev/disk/by-path/pci-0000:01:00.0-nvme-1; osd.0" in text and "2 media errors" in text, text
[sample] = json.loads(run("ceph", "device", "get-health-metrics", "Model_S123")).values()
assert sample["nvme_smart_health_information_log"]["percentage_used"] == 95
raid = {"smartctl": {"messages": [{"string": "please try adding '-d megaraid,N'"}]}}
Path("/run/loligo/smart/Model_S123.json").write_text(json.dumps(raid))
run("ceph", "device", "scrape-health-metrics")
assert "megaraid" in expect("+DEVICE_UNWATCHED")["text"]
run("ceph", "device", "monitoring", "off")
expect("-DEVICE_HEALTH", "-DEVICE_UNWATCHED", "-DEVICE_WEAR")
loligo("steward", "watch", "front", inbox.hook_address, "--tls")
expect("+CERTIFICATE_EXPIRING")
loligo("steward", "unwatch", "front")
expect("-CERTIFICATE_EXPIRING")
loligo("backup", "store", "add", "nfs", "--url", f"{T}/store", "--key-file", f"{T}/key")
loligo("schedule", "add", "nightly", "backup", "records", "--store", "nfs", "--when", "every 5000w", "--keep", "last=1")
os.rename(f"{T}/store", f"{T}/unmounted")
assert "has no repository" in loligo("schedule", "run", "nightly", code=1)
assert "] Warning: backup schedule nightly failed: " in expect("+BACKUP_FAILED")["text"]
assert "nightly failed" in run("ceph", "health"), "stock's client shows the one list"
os.rename(f"{T}/unmounted", f"{T}/store")
loligo("schedule", "run", "nightly")
expect("-BACKUP_FAILED")
assert "[client.admin]" in loligo("backup", "dump", json.loads(loligo("backup", "list", "--json"))[0]["id"], "keyring")

say("stock's schedules of CephFS")


def fs(*words, **options):
    return run("ceph", "fs", "snap-schedule", *words, **options)


run("ceph", "mgr", "module", "enable", "snap_schedule")
assert fs("add", "/", "1h").strip() == "Schedule set for path /" and "existing" in fs("add", "/", "1h", code=17)
fs("retention", "add", "/", "2n24h")
fs("retention", "remove", "/", "h", "24")
assert fs("list", "/").strip() == "/ 1h 2n"
# No test waits for hours: the steward takes any span.
entry = json.loads(loligo("ceph", "config-key", "get", "steward/fs/cephfs:/"))
entry["repeats"][0]["span"] = "2s"
loligo("ceph", "config-key", "set", "steward/fs/cephfs:/", json.dumps(entry))
loligo("ceph", "health", "mute", "SCHEDULE_MISSED", "--sticky")
until("old snapshots go", lambda: json.loads(fs("status", "/", "-f", "json"))[0]["pruned_count"] > 0)
[status] = json.loads(fs("status", "/", "-f", "json"))
assert status["created_count"] - status["pruned_count"] == 2 and status["retention"] == {"n": 2}, status
fs("deactivate", "/")
assert json.loads(fs("status", "/"))["active"] is False
fs("remove", "/")
assert "not found" in fs("list", "/", code=2)

if IS_LONG:
    say("a target fails, and gets its messages later")
    inbox.status = 500
    loligo("ceph", "osd", "set", "noout")
    until("the other target hears of it", lambda: len(inbox.mails) == inbox.read + 2)
    inbox.status = 204
    expect("+OSDMAP_FLAGS")
    expect("+NOTIFY_FAILED")
    expect("-NOTIFY_FAILED")
    loligo("ceph", "osd", "unset", "noout")
    expect("-OSDMAP_FLAGS")

    say("a steward that does not lead dies")
    standby = min(set(stewards) - {leader()})
    stewards[standby].kill()
    assert expect("+STEWARD_STANDBY_DOWN")["problems"][0]["subject"] == f"steward.{standby}"
    stewards[standby] = start_steward(standby)
    expect("-STEWARD_STANDBY_DOWN")

    say("two monitors die")
    await_noted()
    loligo("ceph", "health", "mute", "MON_DOWN", "--sticky")
    kill("mon.a")
    kill("mon.c")
    assert "from b: no connection to mon.a, mon.c" in expect("+MON_QUORUM_LOST")["text"]
    loligo("up", "--dir", OWN, "--no-wait")
    expect("-MON_QUORUM_LOST")

say("the bundle")
admin = loligo("ceph", "auth", "get-key", "client.admin").strip()
secrets = [admin, PASSWORD, HOOK_PATH, Path(f"{T}/key").read_text().strip(), "an-option's-secret"]
loligo("ceph", "config", "set", "client", "rgw_keystone_admin_password", secrets[-1])
Path(f"{OWN}/log/careless.log").write_text(" ".join([*secrets[:2], inbox.webhook, *secrets[3:]]))
loligo("support-bundle", f"{T}/bundle.tar.gz", "--dir", OWN)
with tarfile.open(f"{T}/bundle.tar.gz") as bundle:
    files = {file.name.split("/", 1)[1]: bundle.extractfile(file).read().decode() for file in bundle if file.isfile()}
assert {"files/mon.a.log", "files/careless.log", "ceph/osd-dump.json", "steward.json"} <= set(files), set(files)
assert not [(name, secret) for name, text in files.items() for secret in secrets if secret in text]
assert runs("nightly")["made"] == 1
inbox.assert_all_read()
