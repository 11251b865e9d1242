"""Backups into an S3 store that answers each request after 100 ms, beside those of restic and of release 0.4.

usage: PYTHONPATH=tests LOLIGO=PROGRAM [RELEASED=PROGRAM] [ROUNDS=3] [LARGE_MIB=1024] distant_store.py FOLDER

The store is a mock that keeps its files in memory and checks nothing, so that it leaves the processors to the backup.
Half of each MiB of an image is random, and half is text. A night's change rewrites one run of 1 MiB in each disk.
Both programs take turns, and a figure is the median of the rounds. The caller has network and process namespaces of its own.

The large disk is also saved without the delay. With the use of the processors, that shows what bounds its speed.
restic, with its defaults, saves it from `rbd export`, and restores it to a file that `rbd import` reads.
Without RELEASED, only the large disk and the memory are measured.
"""

import hashlib
import json
import os
import statistics
import subprocess
import sys
import time
from pathlib import Path
from typing import NamedTuple

from harness.memory_bucket import MemoryBucket

LOLIGO, RELEASED, FOLDER, MIB = os.environ["LOLIGO"], os.environ.get("RELEASED"), sys.argv[1], 1 << 20
DELAY, ROUNDS = 0.1, int(os.environ.get("ROUNDS", "3"))
DISKS, DISK = 32, 8
LARGE = int(os.environ.get("LARGE_MIB", "1024"))
SMALL = LARGE // 4
PROGRAMS = [LOLIGO, RELEASED] if RELEASED else [LOLIGO]
os.chdir(FOLDER)
os.environ["CEPH_CONF"] = f"{FOLDER}/c/ceph.conf"
os.environ["XDG_CACHE_HOME"] = f"{FOLDER}/command-cache"


class Cost(NamedTuple):
    seconds: float
    peak_mib: float
    cpu_seconds: float
    # Of all processors, so with the OSD and the mock.
    busy_percent: float


def machine_ticks():
    """The processors' idle time, and all their time."""
    with open("/proc/stat") as file:
        ticks = [int(field) for field in file.readline().split()[1:9]]
    return ticks[3] + ticks[4], sum(ticks)


def run(line):
    idle_before, all_before = machine_ticks()
    began = time.monotonic()
    # A child of this process would report its parent's peak, which has the store's files.
    process = subprocess.Popen(["time", "-f", "%M", "-o", "peak", "bash", "-ec", line], stdout=sys.stderr)
    _, status, usage = os.wait4(process.pid, 0)
    assert status == 0, line

    idle_after, all_after = machine_ticks()
    busy = 1 - (idle_after - idle_before) / max(1, all_after - all_before)
    peak_mib = int(Path("peak").read_text()) / 1024
    return Cost(time.monotonic() - began, peak_mib, usage.ru_utime + usage.ru_stime, 100 * busy)


def hashing_seconds():
    """OpenSSL's CPU time for what restic's format demands: the SHA-256 of the large disk, and of its packs of half the size."""
    block = os.urandom(MIB)
    began = time.thread_time()
    for _ in range(LARGE * 3 // 2):
        hashlib.sha256(block)
    return time.thread_time() - began


def make_image(spec, size):
    with subprocess.Popen([LOLIGO, "rbd", "import", "--no-progress", "-", spec], stdin=subprocess.PIPE) as process:
        for n in range(size):
            process.stdin.write(os.urandom(MIB // 2) + (b"line %10d\n" % n) * (MIB // 32))
    assert process.returncode == 0


def change():
    for n in range(DISKS):
        with open("run", "wb") as file:
            file.write(os.urandom(MIB))
        run(f"qemu-io -f raw rbd:site/{n} -c 'write -q -s run 1M 1M'")


def save(program, selector):
    return run(f"{program} backup create --store {'ours' if program == LOLIGO else 'theirs'} {selector}")


def empty_stores():
    server.files.clear()
    for name in "ours", "theirs":
        place = f"--url {server.url}/{name} --access-key a --secret-key-file secret"
        run(f"{LOLIGO} backup store remove {name} 2>/dev/null || :; {LOLIGO} backup store add {name} {place} --key-file key")


def restore():
    listed = subprocess.check_output([LOLIGO, "backup", "list", "--json", "--store", "ours", "p/large"])
    cost = run(f"{LOLIGO} backup restore --store ours {json.loads(listed)[-1]['id']} --to p/back")
    run(f"{LOLIGO} rbd rm --no-progress p/back")
    return cost


def by_restic():
    """The costs of its backup and of its restore."""
    restic = f"restic -q --cache-dir cache -p key -o s3.region=any -r {server.url}/restic"
    run(f"{restic} init")
    saved = run(f"set -o pipefail; {LOLIGO} rbd export --no-progress p/large - | {restic} backup --stdin")
    restored = run(f"{restic} restore latest --target back; {LOLIGO} rbd import --no-progress back/stdin p/back")
    run(f"{LOLIGO} rbd rm --no-progress p/back; rm -r back cache")
    return saved, restored


run(f"ip link set lo up; echo s >secret; {LOLIGO} up --dir c --osds 1 --osd-size 6G")
run(f"{LOLIGO} ceph osd pool create p 8; {LOLIGO} ceph osd pool create site 8")
server = MemoryBucket()
make_image("p/small", SMALL)
make_image("p/large", LARGE)
for n in range(DISKS if RELEASED else 0):
    make_image(f"site/{n}", DISK)

first, night, large = ({program: [] for program in PROGRAMS} for _ in range(3))
small, near, restores, restics = [], [], [], []
for turn in range(ROUNDS):
    order = PROGRAMS[:: (-1) ** turn]
    server.delay = 0
    empty_stores()
    near.append(save(LOLIGO, "rbd:p/large"))
    empty_stores()
    server.delay = DELAY

    if RELEASED:
        for program in order:
            first[program].append(save(program, "pool:site"))
        change()
        for program in order:
            night[program].append(save(program, "pool:site"))
    small.append(save(LOLIGO, "rbd:p/small"))
    for program in order:
        large[program].append(save(program, "rbd:p/large"))
    restores.append(restore())
    restics.append(by_restic())
run(f"{LOLIGO} down --dir c; rm -r c")


def median(costs):
    return Cost(*map(statistics.median, zip(*costs, strict=True)))


def size(mib):
    return f"{mib} MiB" if mib % 1024 else f"{mib // 1024} GiB"


def print_cost(name, cost):
    print(f"{name}, s\t{cost.seconds}")
    print(f"{name}, CPU s of the backup\t{cost.cpu_seconds}")
    print(f"{name}, % of all processors busy\t{cost.busy_percent}")


one_disk = f"one disk of {size(LARGE)}"
many_disks = {f"first backup of {DISKS} disks": first, f"a night of {DISKS} disks": night} if RELEASED else {}
for name, costs in (many_disks | {one_disk: large}).items():
    print_cost(name, median(costs[LOLIGO]))
    if RELEASED:
        print_cost(f"{name}, by 0.4", median(costs[RELEASED]))
        print(f"{name}, times as fast as 0.4\t{median(costs[RELEASED]).seconds / median(costs[LOLIGO]).seconds}")
saved_by_restic, restored_by_restic = map(median, zip(*restics, strict=True))
print_cost(f"{one_disk}, by restic", saved_by_restic)
print(f"{one_disk}, times as fast as restic\t{saved_by_restic.seconds / median(large[LOLIGO]).seconds}")
print_cost(f"{one_disk}, restored", median(restores))
print_cost(f"{one_disk}, restored by restic", restored_by_restic)
print(f"{one_disk}, restored, times as fast as restic\t{restored_by_restic.seconds / median(restores).seconds}")
print_cost(f"{one_disk}, without the delay", median(near))
print(f"{one_disk}, CPU s of its SHA-256 alone\t{hashing_seconds()}")

print(f"memory for {size(SMALL)}, MiB\t{median(small).peak_mib}")
print(f"memory for {size(LARGE)}, MiB\t{median(large[LOLIGO]).peak_mib}")
if RELEASED:
    print(f"memory for {size(LARGE)}, by 0.4, MiB\t{median(large[RELEASED]).peak_mib}")
print(f"memory for {size(LARGE)}, times that for {size(SMALL)}\t{median(large[LOLIGO]).peak_mib / median(small).peak_mib}")
