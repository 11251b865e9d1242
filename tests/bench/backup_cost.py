"""What a scheduled backup of 4 MiB of changes costs the steward, as the disk, the store and the history grow tenfold.

usage: LOLIGO=PROGRAM [STORE_GIB=46566] [DISK_GIB=16384] backup_cost.py FOLDER

The largest store has STORE_GIB, by default 50 TB, and 365 backups. Its data is synthetic, and takes about 400 bytes of
disk for each 4 MiB. The disks are thin. Each run also expires one backup, and a figure is the median of five runs.

The first run on a store fills the cache, lists all packs and prunes. It is shown for the largest store.
The caller has network and process namespaces of its own.
"""

import os
import shutil
import statistics
import sys
import time
from pathlib import Path
from typing import NamedTuple

from harness.cluster import Cluster, loligo
from harness.process import run
from harness.synthetic_store import SyntheticStore

FOLDER = Path(sys.argv[1])
STORE_GIB = int(os.environ.get("STORE_GIB", "46566"))
DISK_GIB = int(os.environ.get("DISK_GIB", "16384"))
NIGHTS = 365
ROUNDS = 5


class Cost(NamedTuple):
    seconds: float
    cpu_seconds: float
    peak_mib: float


class Measured(NamedTuple):
    first: Cost
    nightly: Cost
    cache_mib: float


def cpu_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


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


def measure(name: str, disk_gib: int, store_gib: int, nights: int) -> Measured:
    loligo("rbd create --size", f"{disk_gib}G", f"p/{name}")
    loligo("backup store add", name, "--url", FOLDER / name, "--key-file", "key")
    loligo("schedule add", name, "backup", f"rbd:p/{name}", "--store", name, "--when", "every 5000w", "--keep", "last=1")
    loligo("backup create --store", name, f"rbd:p/{name}")
    SyntheticStore(FOLDER / name, Path("key")).add_disk(store_gib, nights)

    restart_steward()
    opening = [night(name), night(name)]
    first = Cost(sum(cost.seconds for cost in opening), sum(cost.cpu_seconds for cost in opening), opening[-1].peak_mib)
    night(name)

    restart_steward()
    costs = [night(name) for _ in range(ROUNDS)]
    [cache] = cluster.dir.glob("steward*/**/cache")
    cache_bytes = sum(file.stat().st_size for file in cache.glob("*/*"))

    loligo("schedule remove", name)
    loligo("backup store remove", name)
    for folder in FOLDER / name, cache:
        shutil.rmtree(folder)
    return Measured(first, Cost(*map(statistics.median, zip(*costs, strict=True))), cache_bytes / (1 << 20))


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

disk, store, history = DISK_GIB // 10, STORE_GIB // 10, NIGHTS // 10
base = measure("base", disk, store, history).nightly
show(f"a disk of {disk} GiB, a store of {store} GiB, {history} backups", base)

tenfold = {"disk": (DISK_GIB, store, history), "store": (disk, STORE_GIB, history), "history": (disk, store, NIGHTS)}
for what, sizes in tenfold.items():
    cost = measure(what, *sizes).nightly
    print(f"ten times the {what}, times the time\t{cost.seconds / base.seconds}")
    print(f"ten times the {what}, times the CPU time\t{cost.cpu_seconds / base.cpu_seconds}")
    print(f"ten times the {what}, times the memory\t{cost.peak_mib / base.peak_mib}", flush=True)

largest = measure("largest", disk, STORE_GIB, NIGHTS)
print(f"the largest store, GiB\t{STORE_GIB}")
show("the largest store, a night", largest.nightly)
show("the largest store, filling the cache and pruning", largest.first)
print(f"the largest store, MiB of cache\t{largest.cache_mib}")
cluster.remove()
