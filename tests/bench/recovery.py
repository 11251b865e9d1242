#!/usr/bin/python3
"""The load of `cargo xtask bench --recovery`, on the cluster of CEPH_CONF with three OSDs.

osd.2 stops, misses MIB of 4 MiB objects, and gets them back while a client writes to other objects of the same
PGs. One line for recovery and one for backfill: the client's p99 before and during in ms, and the seconds
until all PGs are clean.

usage: recovery.py MIB PID_FILE START_COMMAND...
"""

import json
import os
import random
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import rados

POOL = "bench"
PGS = 8
CLIENT_OBJECTS = 64
CLIENT_OBJECT_BYTES = 256 << 10
WRITES_PER_SECOND = 200
BASELINE_SECONDS = 6
TIMEOUT_SECONDS = 90


class Client(threading.Thread):
    """Writes 4 KiB at a fixed rate, one at a time, so that both clusters carry the same load."""

    def __init__(self, pool: rados.Ioctx) -> None:
        super().__init__(daemon=True)
        self.pool = pool
        self.latencies: list[float] = []
        self.stopping = False

    def run(self) -> None:
        block = os.urandom(4096)
        while not self.stopping:
            name, offset = f"client{random.randrange(CLIENT_OBJECTS)}", random.randrange(0, CLIENT_OBJECT_BYTES, 4096)
            start = time.monotonic()
            self.pool.write(name, block, offset)
            took = time.monotonic() - start
            self.latencies.append(took)
            time.sleep(max(0.0, 1 / WRITES_PER_SECOND - took))

    def take_p99_ms(self) -> float:
        taken, self.latencies = self.latencies, []
        if not taken or not self.is_alive():
            sys.exit("the client has stopped writing")
        return sorted(taken)[len(taken) * 99 // 100] * 1000


def command(cluster: rados.Rados, prefix: str, **args: object) -> bytes:
    code, out, text = cluster.mon_command(json.dumps({"prefix": prefix, **args}), b"")
    if code:
        sys.exit(f"{prefix}: {text}")
    return out


def wait_for_pgs(cluster: rados.Rados, what: str, holds: Callable[[dict], bool]) -> None:
    """Asks the PGs themselves: stock's manager hears of them seconds later."""
    pool_id, deadline = cluster.pool_lookup(POOL), time.monotonic() + TIMEOUT_SECONDS
    for pgid in (f"{pool_id}.{seed:x}" for seed in range(PGS)):
        while True:
            code, out, text = cluster.pg_command(pgid, json.dumps({"prefix": "query", "pgid": pgid}), b"")
            if code == 0 and holds(json.loads(out)):
                break
            if time.monotonic() > deadline:
                sys.exit(f"pg {pgid} is not {what}: {json.loads(out)['state'] if code == 0 else text}")
            time.sleep(0.1)


def is_clean(pg: dict) -> bool:
    return "clean" in pg["state"] and len(pg["acting"]) == 3


def write_all(pool: rados.Ioctx, prefix: str, count: int, size: int) -> None:
    data = os.urandom(size)
    with ThreadPoolExecutor(4) as threads:
        list(threads.map(lambda n: pool.write_full(f"{prefix}{n}", data), range(count)))


def measure(cluster: rados.Rados, pool: rados.Ioctx, job: str, mib: int, pid_file: Path, start: list[str]) -> None:
    os.kill(int(pid_file.read_text()), signal.SIGKILL)
    wait_for_pgs(cluster, "undersized", lambda pg: "active" in pg["state"] and len(pg["acting"]) == 2)
    write_all(pool, job, mib // 4, 4 << 20)
    if job == "backfill":
        # The logs must forget where osd.2 stopped.
        write_all(pool, "filler", PGS * 100, 1)
    command(cluster, "osd set", key="norecover")
    subprocess.run(start, check=True, stdout=subprocess.DEVNULL)
    waits = "backfill" if job == "backfill" else "recover"
    wait_for_pgs(cluster, f"waiting for {job}", lambda pg: "active" in pg["state"] and waits in pg["state"])
    client = Client(pool)
    client.start()
    time.sleep(1)
    client.take_p99_ms()
    time.sleep(BASELINE_SECONDS)
    before = client.take_p99_ms()
    command(cluster, "osd unset", key="norecover")
    began = time.monotonic()
    wait_for_pgs(cluster, "clean", is_clean)
    print(f"{job} {before:.2f} {client.take_p99_ms():.2f} {time.monotonic() - began:.2f}", flush=True)
    client.stopping = True
    client.join()


def main() -> None:
    mib, pid_file, start = int(sys.argv[1]), Path(sys.argv[2]), sys.argv[3:]
    with rados.Rados(conffile=os.environ["CEPH_CONF"]) as cluster:

        def configure(**options: int) -> None:
            for name, value in options.items():
                command(cluster, "config set", who="osd", name=name, value=str(value))

        # Stock may take its files for disks, and would then sleep after each object.
        configure(osd_recovery_sleep_hdd=0, osd_recovery_sleep_hybrid=0, osd_recovery_max_active=10)
        command(cluster, "osd pool create", pool=POOL, pg_num=PGS, pgp_num=PGS)
        command(cluster, "osd pool set", pool=POOL, var="pg_autoscale_mode", val="off")
        cluster.wait_for_latest_osdmap()
        wait_for_pgs(cluster, "clean", is_clean)
        with cluster.open_ioctx(POOL) as pool:
            write_all(pool, "client", CLIENT_OBJECTS, CLIENT_OBJECT_BYTES)
            measure(cluster, pool, "recovery", mib, pid_file, start)
            configure(osd_min_pg_log_entries=10, osd_max_pg_log_entries=10, osd_pg_log_trim_min=10)
            measure(cluster, pool, "backfill", mib, pid_file, start)


main()
