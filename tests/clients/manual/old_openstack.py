"""Stands in for the OpenStack that moving-from-openstack.md takes over. usage: old_openstack.py CLUSTER-FOLDER

It writes clouds.yaml and hashes into the current folder, prints its pid, and serves until it is killed.
"""

import os
import sys
import time
from pathlib import Path

from harness.mock_site import Site

NAMES = {"p0": "shop", "s0": "web", "s1": "db"}

site = Site(servers=2)
for records in site.lists.values():
    for record in records:
        if record.get("name") in NAMES:
            record["name"] = NAMES[record["name"]]

site.add_images(Path(sys.argv[1], "ceph.conf"))
site.serve(Path.cwd())
print(os.getpid(), flush=True)
time.sleep(3600)
