"""See clock.sh. libfaketime sets the stewards' wall clock, and leaves their monotonic one."""

import glob
import json
import os
import signal
import time
from datetime import UTC, datetime
from pathlib import Path

from stewards import T, checks, leader, loligo, runs, say, start_steward, until

CLOCK = Path(T, "clock")
FAKE = {
    "LD_PRELOAD": glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")[0],
    "FAKETIME_TIMESTAMP_FILE": str(CLOCK),
    "FAKETIME_NO_CACHE": "1",
    "FAKETIME_DONT_FAKE_MONOTONIC": "1",
}


def seconds(text):
    return int(datetime.fromisoformat(text).replace(tzinfo=UTC).timestamp())


def set_clock(text):
    Path(T, "next").write_text(f"{seconds(text) - int(time.time()):+}\n")
    os.rename(Path(T, "next"), CLOCK)


def lease():
    return json.loads(loligo("ceph", "config-key", "get", "steward/lease"))


def jump(text, ran=None):
    """Sets the clock. The schedule then runs for the instant `ran`, or else not at all."""
    before = snapshots("nightly")
    set_clock(text)
    until("the leader has the time", lambda: 0 <= lease()["time"] - seconds(text) < 300)
    beat = lease()["beat"]
    until("it has had time to act", lambda: lease()["beat"] > beat + 1 and not runs("nightly")["running"])
    assert snapshots("nightly") == before + [ran] * bool(ran), (text, snapshots("nightly"))


def snapshots(schedule):
    names = [snap["name"] for snap in json.loads(loligo("rbd", "snap", "ls", "p/disk", "--format", "json"))]
    return [name.split("-", 2)[2].removesuffix("_UTC") for name in names if name.startswith(f"scheduled-{schedule}-")]


loligo("ceph", "osd", "pool", "create", "p", "1")
loligo("rbd", "create", "-s", "4M", "p/disk")
# The monitors' tickets would end in the stewards' future.
for option in "auth_mon_ticket_ttl", "auth_service_ticket_ttl":
    loligo("ceph", "config", "set", "mon", option, "31536000")

say("failovers")
stewards = {name: start_steward(name) for name in "abc"}
loligo("schedule", "add", "often", "snapshot", "rbd:p/disk", "--when", "every 2s")
for stop in signal.SIGKILL, signal.SIGSTOP, signal.SIGKILL:
    count = len(snapshots("often"))
    until("it runs", lambda count=count: len(snapshots("often")) > count + 1)
    first = leader()
    stewards[first].send_signal(stop)
    until("another leads", lambda first=first: leader() != first)
    if stop == signal.SIGSTOP:
        stewards[first].send_signal(signal.SIGCONT)
    else:
        stewards[first] = start_steward(first)
count = len(snapshots("often"))
until("it runs", lambda: len(snapshots("often")) > count + 1)
loligo("schedule", "remove", "often")
until("its last run is over", lambda: runs("often") is None)
taken = [seconds(name.replace("_", ":")) for name in snapshots("often")]
log = loligo("ceph", "log", "last", "1000")
missed = sum(int(line.split("has left out ")[1].split()[0]) for line in log.splitlines() if "schedule often has left" in line)
# An interrupted run may have taken its snapshot.
lacking = (taken[-1] - taken[0]) // 2 + 1 - len(taken)
assert taken == sorted(set(taken)) and "exists" not in log, log
assert 0 < missed <= lacking <= missed + log.count("interrupted"), (lacking, log)
for process in stewards.values():
    process.kill()
    process.wait()

say("summer time, and jumps")
year = datetime.now(UTC).year + 1
sunday = next(day for day in range(25, 32) if datetime(year, 3, day).weekday() == 6)


def day(offset):
    return datetime.fromtimestamp(seconds(f"{year}-03-{sunday}") + offset * 86400, UTC).strftime("%F")


set_clock(f"{day(-1)} 00:00")
start_steward(leader(), **FAKE)
loligo("schedule", "add", "nightly", "snapshot", "rbd:p/disk", "--when", "daily 02:30", "--timezone", "Europe/Berlin")
until("the steward knows it", lambda: runs("nightly"))
jump(f"{day(-1)} 01:30", ran=f"{day(-1)}-01_30_00")
jump(f"{day(0)} 01:00")
# 02:30 does not exist on this day.
jump(f"{day(0)} 01:30", ran=f"{day(0)}-01_30_00")
jump(f"{day(1)} 00:30", ran=f"{day(1)}-00_30_00")
jump(f"{day(0)} 23:00")
jump(f"{day(1)} 00:30")
assert "SCHEDULE_MISSED" not in checks()
jump(f"{day(5)} 12:00", ran=f"{day(5)}-00_30_00")
assert "left out 3 runs" in runs("nightly")["missed"]
jump(f"{day(2)} 12:00")
assert "the clock went back" in loligo("ceph", "log", "last", "100")
jump(f"{day(3)} 00:30", ran=f"{day(3)}-00_30_00")
assert runs("nightly")["missed"] is None
