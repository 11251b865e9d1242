"""Backups of an image beside `rbd export | restic backup --stdin`, into a folder on the cluster's disk.

usage: LOLIGO=PROGRAM backups.py FOLDER

Half of each MiB of the image is random, and half is text. A change rewrites 1 % of it, in runs of 1 MiB at random places.
Both take turns, and a figure is the median of three rounds. The caller has network and process namespaces of its own.
"""

import os
import random
import shutil
import statistics
import subprocess
import sys
import time

LOLIGO, FOLDER, MIB = os.environ["LOLIGO"], sys.argv[1], 1 << 20
LARGE, SMALL, ROUNDS = 4096, 512, 3
os.chdir(FOLDER)
os.environ |= {"CEPH_CONF": f"{FOLDER}/c/ceph.conf", "RESTIC_PASSWORD": "password", "RESTIC_REPOSITORY": "restic"}
os.environ["RESTIC_CACHE_DIR"] = "cache"


def run(line):
    """Gives its seconds, and the peak MiB of its largest process."""
    os.sync()
    began, process = time.monotonic(), subprocess.Popen(["bash", "-eo", "pipefail", "-c", line], stdout=sys.stderr)
    _, status, usage = os.wait4(process.pid, 0)
    assert status == 0, line
    return time.monotonic() - began, usage.ru_maxrss / 1024


def make_image(name, size):
    with subprocess.Popen([LOLIGO, "rbd", "import", "--no-progress", "-", f"p/{name}"], stdin=subprocess.PIPE) as process:
        for n in range(size):
            process.stdin.write(os.urandom(MIB // 2) + (b"line %10d\n" % n) * (MIB // 32))
    assert process.returncode == 0


def change():
    lines = []
    for n, place in enumerate(random.sample(range(LARGE), LARGE // 100)):
        with open(f"run{n}", "wb") as file:
            file.write(os.urandom(MIB))
        lines.append(f"-c 'write -q -s run{n} {place}M 1M'")
    run(f"qemu-io -f raw rbd:p/large {' '.join(lines)}")


def ours(name):
    return run(f"{LOLIGO} backup create rbd:p/{name}")


def theirs(name):
    return run(f"rbd export --no-progress p/{name} - | restic -q backup --stdin")


def empty_stores():
    for store in "ours", "restic", "cache":
        shutil.rmtree(store, ignore_errors=True)
    run(f"{LOLIGO} backup store add ours --url {FOLDER}/ours --key-file key; restic -q init")


run(f"ip link set lo up; LOLIGO_NO_STEWARD=1 {LOLIGO} up --dir c --osds 1 --osd-size 12G; {LOLIGO} ceph osd pool create p 8")
make_image("large", LARGE)
make_image("small", SMALL)
first, later, small = {ours: [], theirs: []}, {ours: [], theirs: []}, []
for turn in range(ROUNDS):
    order = [ours, theirs][:: (-1) ** turn]
    empty_stores()
    small.append(ours("small"))
    for tool in order:
        first[tool].append(tool("large"))
    change()
    for tool in order:
        later[tool].append(tool("large"))
run(f"{LOLIGO} down --dir c; rm -r c ours restic cache")


def median(runs, figure=0):
    return statistics.median(run[figure] for run in runs)


for name, value in {
    "first backup of 4 GiB, s": median(first[ours]),
    "first backup by restic, s": median(first[theirs]),
    "after 1 % has changed, s": median(later[ours]),
    "after 1 % has changed, by restic, s": median(later[theirs]),
    "memory for 4 GiB, MiB": median(first[ours], 1),
    "memory of restic, MiB": median(first[theirs], 1),
    "first backup, times as fast as restic": median(first[theirs]) / median(first[ours]),
    "after 1 % has changed, times as fast as restic": median(later[theirs]) / median(later[ours]),
    "memory for 4 GiB, times that for 512 MiB": median(first[ours], 1) / median(small, 1),
}.items():
    print(f"{name}\t{value}")
