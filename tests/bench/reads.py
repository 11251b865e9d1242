"""Reads, writes and guests' mixes of both through our librbd, in pairs beside a release.

usage: LOLIGO=PROGRAM RELEASED=PROGRAM CLIENT_LIB=FOLDER reads.py FOLDER

Both clusters stay up and take turns. A ratio is the median over neighbouring runs. The caller has network and process
namespaces of its own.
"""

import os
import subprocess
import sys
from statistics import median

from osd_load import JOBS, Cluster

PAIRS = 3


def clusters(osds):
    return [Cluster(os.environ[side], f"{sys.argv[1]}/{side.lower()}", osds, osds) for side in ("RELEASED", "LOLIGO")]


def compare(name, job, released, ours, is_cold=False):
    runs = {released: [], ours: []}
    for pair in range(PAIRS):
        for cluster in [released, ours][:: (-1) ** pair]:
            runs[cluster].append(cluster.measure(job, is_cold))

    figures = {"iops": "IOPS", "cpu_us": "OSD CPU us"}
    if "mixed" in name or "beside" in name:
        figures["read_mean_us"] = "mean read us"
    for field, label in figures.items():
        pairs = [(getattr(old, field), getattr(new, field)) for old, new in zip(*runs.values(), strict=True)]
        print(f"{name}: {label}\t{median(new for _, new in pairs)}")
        print(f"{name}: {label}, times 0.4\t{median(new / old for old, new in pairs)}", flush=True)


subprocess.run(["ip", "link", "set", "lo", "up"], check=True)

released, ours = clusters(3)
with released, ours:
    for name, job in JOBS.items():
        if name in ("randread-4k-q32", "seqread-4m-q4"):
            released.warm_up()
            ours.warm_up()
        compare(name, job, released, ours)
    compare("uncached-randread-4k-q32", JOBS["randread-4k-q32"], released, ours, is_cold=True)

released, ours = clusters(1)
with released, ours:
    released.move_to_slow_disk()
    ours.move_to_slow_disk()
    compare("slow-disk-randread-4k-q32", JOBS["randread-4k-q32"], released, ours, is_cold=True)
