"""What a scheduled backup of 4 MiB of changes costs the steward, as the disk, the store and the history grow tenfold.

usage: PYTHONPATH=tests LOLIGO=PROGRAM [STORE_GIB=46566] [DISK_GIB=16384] backup_cost.py FOLDER

The largest store has STORE_GIB, by default 50 TB, and 365 backups. Its data is synthetic, and lies in a mock of S3, which
takes 400 bytes of memory for each 4 MiB. The disks are thin. Each run also expires one backup.

A night's figure is the median of several runs. The first runs on a store fill the cache, list all packs and prune. They
are shown for the largest store.

The caller has network and process namespaces of its own.
"""

import json
import os
import shutil
import statistics
import sys
import time
from pathlib import Path
from typing import NamedTuple

from harness.cluster import Cluster, loligo
from harness.memory_bucket import MemoryBucket
from harness.process import run
from harness.synthetic_store import SyntheticBucket

FOLDER = Path(sys.argv[1])
STORE_GIB = int(os.environ.get("STORE_GIB", "46566"))
DISK_GIB = int(os.environ.get("DISK_GIB", "16384"))
NIGHTS = 365
ROUNDS = 9
LOGIN = ["--access-key", "any", "--secret-key-file", "secret"]


class Cost(NamedTuple):
    seconds: float
    cpu_seconds: float
    peak_mib: float


def cpu_seconds(pid: int) -> float:
    """By the clock that clock_getcpuclockid(3) gives. The ticks in /proc are too coarse for a run of 30 ms."""
    return time.clock_gettime(~pid << 3 | 2)


def peak_mib(pid: int) -> float:
    [line] = [line for line in Path(f"/proc/{pid}/status").read_text().splitlines() if line.startswith("VmHWM")]
    return int(line.split()[1]) / 1024


def steward() -> str:
    [name] = [name for name in cluster.daemons() if name.startswith("steward")]
    return name


def restart_steward() -> None:
    """So that it keeps no memory of an earlier measurement."""
    cluster.kill(steward())
    cluster.up()


def night(name: str) -> Cost:
    Path("change").write_bytes(os.urandom(4 << 20))
    run("qemu-io -f raw", f"rbd:p/{name}", "-c", "write -q -s change 4M 4M")

    pid = cluster.pid(steward())
    cpu_before = cpu_seconds(pid)
    began = time.monotonic()
    summary = loligo("schedule run", name, limit=6 * 3600)
    assert "1 backup made" in summary and " 4.0 MiB read" in summary, summary
    return Cost(time.monotonic() - began, cpu_seconds(pid) - cpu_before, peak_mib(pid))


def prepare(name: str, disk_gib: int, store_gib: int, nights: int) -> Cost:
    """Makes a disk, a store and a schedule of this name. Returns the cost of the first runs."""
    loligo("rbd create --size", f"{disk_gib}G", f"p/{name}")
    loligo("backup store add", name, "--url", f"{bucket.url}/{name}", *LOGIN, "--key-file", "key")
    loligo("schedule add", name, "backup", f"rbd:p/{name}", "--store", name, "--when", "every 5000w", "--keep", "last=1")
    loligo("backup create --store", name, f"rbd:p/{name}")
    SyntheticBucket(bucket, name, Path("key")).add_disk(store_gib, nights)

    restart_steward()
    costs = [night(name) for _ in range(3)]
    return Cost(sum(cost.seconds for cost in costs), sum(cost.cpu_seconds for cost in costs), costs[-1].peak_mib)


def nightly(name: str) -> Cost:
    restart_steward()
    costs = [night(name) for _ in range(ROUNDS)]
    return Cost(*map(statistics.median, zip(*costs, strict=True)))


def shorten_history(name: str, nights: int) -> None:
    backups = json.loads(loligo("backup list --json --store", name, "old/disk"))
    for backup in backups[nights:]:
        del bucket.files[f"{name}/snapshots/{backup['id']}"]
    night(name)


def cache_folder() -> Path:
    [cache] = cluster.dir.glob("steward*/**/cache")
    return cache


def remove(name: str) -> None:
    loligo("schedule remove", name)
    loligo("backup store remove", name)
    shutil.rmtree(cache_folder())
    bucket.files.clear()
    bucket.hollow.clear()


def measure(name: str, disk_gib: int, store_gib: int, nights: int) -> Cost:
    prepare(name, disk_gib, store_gib, nights)
    cost = nightly(name)
    remove(name)
    return cost


def compare(what: str, cost: Cost) -> None:
    print(f"ten times the {what}, times the time\t{cost.seconds / base.seconds}")
    print(f"ten times the {what}, times the CPU time\t{cost.cpu_seconds / base.cpu_seconds}")
    print(f"ten times the {what}, times the memory\t{cost.peak_mib / base.peak_mib}", flush=True)


def show(name: str, cost: Cost) -> None:
    print(f"{name}, s\t{cost.seconds}")
    print(f"{name}, CPU s\t{cost.cpu_seconds}")
    print(f"{name}, MiB\t{cost.peak_mib}", flush=True)


os.chdir(FOLDER)
os.environ["XDG_CACHE_HOME"] = str(FOLDER / "command-cache")
run("ip link set lo up")
cluster = Cluster(FOLDER / "c")
os.environ["CEPH_CONF"] = str(cluster.conf)
cluster.up("--osds 1 --osd-size 2G --steward")
cluster.create_pool("p")
bucket = MemoryBucket()
Path("secret").write_text("any")

disk, store, history = DISK_GIB // 10, STORE_GIB // 10, NIGHTS // 10
base = measure("base", disk, store, history)
show(f"a disk of {disk} GiB, a store of {store} GiB, {history} backups", base)
compare("disk", measure("disk", DISK_GIB, store, history))
compare("history", measure("history", disk, store, NIGHTS))

print(f"the largest store, GiB\t{STORE_GIB}")
show("the largest store, filling the cache and pruning", prepare("largest", disk, STORE_GIB, NIGHTS))
show("the largest store, a night", nightly("largest"))
cache_bytes = sum(file.stat().st_size for file in cache_folder().glob("*/*"))
print(f"the largest store, MiB of cache\t{cache_bytes / (1 << 20)}")

shorten_history("largest", history)
compare("store", nightly("largest"))
cluster.remove()
