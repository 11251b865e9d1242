"""Ages the cluster in a folder of `loligo up`, and measures what its monitor and osd.0 spend on their routine work.

usage: aging.py FOLDER age EPOCH    takes and removes snapshots in the pool `data`, hour by hour, up to that epoch
       aging.py FOLDER check        reads the snapshots that were kept
       aging.py FOLDER costs        prints the costs of all routine work, as JSON
       aging.py FOLDER purge POOL   prints the costs of one more snapshot in that pool

A cost is processor time or written bytes, and is the median of several samples.
"""

import ctypes
import json
import os
import select
import signal
import statistics
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import rados

FOLDER = Path(sys.argv[1])
HISTORY = FOLDER / "aging.json"
CONF = str(FOLDER / "ceph.conf")
LOLIGO = os.environ["LOLIGO"]
LIMIT = 240 * int(os.environ.get("PATIENCE", "1"))
SAMPLES = int(os.environ.get("SAMPLES", "9"))
DAEMONS = ["mon.a", "osd.0"]

# Each schedule takes a snapshot an hour, and keeps so many. Four volumes keep theirs for a day. Two mirrored images
# get one every 15 minutes, which makes four schedules for each. All take theirs at once, so an hour has few epochs.
SCHEDULES = {f"volume{n}": 24 for n in range(4)} | {f"mirrored{n}": 1 for n in range(8)}
HOURS_OF_A_MONTH = 720


def wait(what, condition, pause=0.2):
    deadline = time.monotonic() + LIMIT
    while not condition():
        assert time.monotonic() < deadline, f"in vain: waiting until {what}"
        time.sleep(pause)


def ask(cluster, prefix):
    code, output, message = cluster.mon_command(json.dumps({"prefix": prefix, "format": "json"}), b"")
    assert code == 0, message
    return json.loads(output)


def wait_for_purge(cluster):
    def is_purged():
        return not any(pool["snaps"] for pool in ask(cluster, "osd dump")["removed_snaps_queue"])

    wait("the snapshots are purged", is_purged)


def take_snapshot(pool, live, kept):
    live.append(pool.create_self_managed_snap())
    if len(live) > kept:
        pool.remove_self_managed_snap(live.pop(0))


def age(cluster, epoch):
    history = {"hours": 0, "live": {name: [] for name in SCHEDULES}, "monthly": []}
    if HISTORY.exists():
        history = json.loads(HISTORY.read_text())
    live = history["live"]

    with cluster.open_ioctx("data") as pool, ThreadPoolExecutor(len(SCHEDULES)) as threads:
        while ask(cluster, "osd stat")["epoch"] < int(epoch):
            hour = history["hours"]

            # One volume changes, so that its snapshots have clones to trim.
            monthly = [snapshot for snapshot, _ in history["monthly"]]
            pool.set_self_managed_snap_write(live["volume0"] + monthly)
            pool.write_full("volume0", str(hour).encode())
            if hour % HOURS_OF_A_MONTH == 0:
                history["monthly"].append((pool.create_self_managed_snap(), hour))

            running = [threads.submit(take_snapshot, pool, live[name], kept) for name, kept in SCHEDULES.items()]
            for schedule in running:
                schedule.result()
            history["hours"] += 1

    wait_for_purge(cluster)
    HISTORY.write_text(json.dumps(history))
    snapshots = history["hours"] * len(SCHEDULES)
    print(f"{history['hours'] / 8760:.2f} years, {snapshots} snapshots")


def check(cluster):
    history = json.loads(HISTORY.read_text())
    hourly = history["live"]["volume0"]
    hours = range(history["hours"] - len(hourly), history["hours"])

    with cluster.open_ioctx("data") as pool:
        for snapshot, hour in history["monthly"] + list(zip(hourly, hours, strict=True)):
            pool.set_read(snapshot)
            found = pool.read("volume0")
            assert found == str(hour).encode(), f"the snapshot of hour {hour} has {found}"


def pid_of(daemon):
    return int((FOLDER / f"run/{daemon}.pid").read_text())


def usage(daemon):
    """What the process has spent since its start."""
    pid = pid_of(daemon)

    # /proc counts processor time only in hundredths of a second.
    clock = ctypes.c_int()
    error = ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock))
    assert error == 0, f"{daemon}: {os.strerror(error)}"

    io = dict(line.split(": ") for line in Path(f"/proc/{pid}/io").read_text().splitlines())
    return {f"{daemon}, CPU ms": time.clock_gettime(clock.value) * 1000, f"{daemon}, KiB written": int(io["wchar"]) / 1024}


def spent_on(work):
    before = {key: value for daemon in DAEMONS for key, value in usage(daemon).items()}
    work()
    return {key: value - before[key] for daemon in DAEMONS for key, value in usage(daemon).items()}


def medians(name, sample):
    samples = [sample() for _ in range(SAMPLES)]
    return {f"{name}: {key}": round(statistics.median(each[key] for each in samples), 1) for key in samples[0]}


def removal_costs(cluster, pool, count):
    def sample():
        snapshots = [pool.create_self_managed_snap() for _ in range(count)]

        def remove():
            for snapshot in snapshots:
                pool.remove_self_managed_snap(snapshot)
            wait_for_purge(cluster)

        return spent_on(remove)

    return medians(f"removing {count}", sample)


def purge_costs(cluster, pool):
    """A batch would hide what each purge rewrites. The processor time of one removal is mostly that of idling."""
    return {key: value for key, value in removal_costs(cluster, pool, 1).items() if key.endswith("written")}


def map_costs(cluster):
    def make_maps():
        for prefix in ["osd set", "osd unset"] * 50:
            code, _, message = cluster.mon_command(json.dumps({"prefix": prefix, "key": "noscrub"}), b"")
            assert code == 0, message

        # An idle OSD may not have asked for them yet.
        code, _, message = cluster.osd_command(0, json.dumps({"prefix": "get_latest_osdmap"}), b"")
        assert code == 0, message

    return medians("100 maps", lambda: spent_on(make_maps))


def ceph(*words):
    return subprocess.run([LOLIGO, "ceph", "-c", CONF, *words], capture_output=True, text=True, timeout=LIMIT, check=False)


def is_serving(daemon):
    if daemon == "mon.a":
        return ceph("osd", "stat").returncode == 0
    return '"state": "active"' in ceph("daemon", str(FOLDER / f"run/{daemon}.asok"), "status").stdout


def start_cost(daemon):
    process = os.pidfd_open(pid_of(daemon))
    signal.pidfd_send_signal(process, signal.SIGTERM)
    assert select.select([process], [], [], LIMIT)[0], f"{daemon} does not end"
    os.close(process)

    # In the foreground, one process does all the work of the start.
    kind, name = daemon.split(".")
    with open(FOLDER / f"log/{daemon}.out", "a") as log:
        subprocess.Popen([LOLIGO, kind, "-i", name, "-c", CONF, "-f"], stdout=log, stderr=log, start_new_session=True)
    wait(f"{daemon} serves", lambda: is_serving(daemon), 0.05)
    return usage(daemon)


def costs(cluster):
    with cluster.open_ioctx("data") as pool:
        figures = removal_costs(cluster, pool, 100) | purge_costs(cluster, pool) | map_costs(cluster)

    # This client would reconnect during some starts, and not during others.
    cluster.shutdown()
    figures |= medians("a start", lambda: start_cost("osd.0"))
    figures |= medians("a start", lambda: start_cost("mon.a"))
    print(json.dumps(figures))


def purge(cluster, pool_name):
    with cluster.open_ioctx(pool_name) as pool:
        print(json.dumps(purge_costs(cluster, pool)))


def main(action, *arguments):
    options = {"rados_osd_op_timeout": str(LIMIT), "rados_mon_op_timeout": str(LIMIT)}
    with rados.Rados(conffile=CONF, conf=options) as cluster:
        {"age": age, "check": check, "costs": costs, "purge": purge}[action](cluster, *arguments)


main(*sys.argv[2:])
