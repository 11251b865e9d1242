"""Imports of a mock with 1,000 and with 10,000 servers, each with a port, a disk and a volume.

usage: LOLIGO=PROGRAM import.py FOLDER

The cost is the CPU time of the importer and of the cloud. A figure is the median of three rounds, each on a new cloud.
"""

import os
import resource
import statistics
import sys
import time
from pathlib import Path

from harness.cluster import Cluster
from harness.mock_site import IMPORT, Site, Target

HOME, ROUNDS = Path(sys.argv[1]), 3


def cpu_seconds(cloud):
    ticks = Path(f"/proc/{cloud}/stat").read_text().rpartition(")")[2].split()[11:13]
    return sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK") + sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])


def measure(site):
    site.serve(HOME)
    cluster = Cluster(HOME / "c")
    target = Target.create(cluster, site)
    began, used = time.monotonic(), cpu_seconds(cluster.pid("cloud"))
    target.run(IMPORT)
    figures = time.monotonic() - began, cpu_seconds(cluster.pid("cloud")) - used
    cluster.remove()
    return figures


os.system("ip link set lo up")
sites = [Site(1000), Site(10_000)]
rounds = [[measure(site) for site in sites] for _ in range(ROUNDS)]
few, many = ([statistics.median(each[size][figure] for each in rounds) for figure in range(2)] for size in range(2))
for name, value in {
    "1,000 servers, s": few[0],
    "10,000 servers, s": many[0],
    "CPU for 1,000 servers, s": few[1],
    "CPU for 10,000 servers, times that for 1,000": many[1] / few[1],
}.items():
    print(f"{name}\t{value}")
