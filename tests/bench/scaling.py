"""The OSDs' CPU time for an operation, over the number of OSDs and of connections.

usage: LOLIGO=PROGRAM CLIENT_LIB=FOLDER scaling.py FOLDER

The pools have one copy, so that an operation is the same work in each cluster. Reads come from memory. A figure is the
median of three runs. The caller has network and process namespaces of its own.
"""

import os
import resource
import subprocess
import sys
from statistics import median

from osd_load import JOBS, Cluster


def report(name, cluster, job):
    print(f"{name}, us\t{median(cluster.measure(job).cpu_us for _ in range(3))}", flush=True)


subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
_, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))

for osds in 1, 4, 16:
    with Cluster(os.environ["LOLIGO"], f"{sys.argv[1]}/cluster", osds, copies=1, image="512M") as cluster:
        cluster.warm_up()
        for clients in [1, 4, 16, 64, 256] if osds == 1 else []:
            report(f"a read, one OSD, {clients} connections at depth 1", cluster, f"--rw=randread --bs=4k --numjobs={clients}")

        report(f"a read, {osds} OSDs, depth 32 in all", cluster, JOBS["randread-4k-q32"])
        for kind in "read", "write":
            report(f"a {kind}, {osds} OSDs, depth 16 each", cluster, f"--rw=rand{kind} --bs=4k --iodepth={16 * osds}")
