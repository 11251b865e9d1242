"""usage: interruptions.py FOLDER. See interruptions.sh."""

import subprocess
import sys
import threading
from collections import Counter
from contextlib import contextmanager
from pathlib import Path

from o_http import same

from harness.built import LOLIGO
from harness.cluster import Cluster
from harness.lockstep import Lockstep, pause, paused
from harness.mock_site import IMPORT, Site, Target
from harness.process import kill

HOME = Path(sys.argv[1])
# One request hands 200 units over, so this takes two.
SERVERS = 200
STOP_AT_SOURCE = "hand-over --all --stop-at clouds.yaml"


class Changes(list):
    """The source's changes. After ten of them it answers no more, until `opened` is set."""

    def __init__(self):
        super().__init__()
        self.reached = threading.Event()
        self.opened = threading.Event()

    def append(self, change):
        if len(self) >= 10:
            self.reached.set()
            self.opened.wait()
        super().append(change)


def waiting():
    """How many of the units wait for their handover."""
    return sum(unit["is_waiting"] for unit in cloud.ok("POST", "/import/units", {"routers": []})["units"])


def uncommitted():
    return sum(cloud.ok("GET", "/import/status")["records"].values())


def statuses():
    return Counter(server["status"] for server in cloud.ok("GET", "/compute/v2.1/servers/detail?all_tenants=1")["servers"])


def check_nothing_is_lost():
    same(statuses().total(), SERVERS)
    same(len(cloud.ok("GET", f"{cloud.paths['volume']}?all_tenants=1")["volumes"]), SERVERS)
    for pool, images in site.images.items():
        listed = subprocess.check_output([LOLIGO, "rbd", "-c", cluster.conf, "ls", pool], text=True)
        same(sorted(listed.split()), sorted(images))


@contextmanager
def stopping_the_source():
    site.changes = Changes()
    process = target.start(STOP_AT_SOURCE)
    try:
        assert site.changes.reached.wait(120), "FAILED: nothing was stopped at the source"
        yield process
    finally:
        process.kill()
        process.communicate()
        site.changes.opened.set()


def kill_both_when(what, is_reached, words):
    """Runs a command in lockstep with the cloud, kills both, and starts the cloud again."""
    with paused(cluster.pid("cloud")):
        process = target.start(words)
        pause(process.pid)
    with Lockstep(cluster.pid("cloud"), process.pid) as steps:
        steps.until(what, is_reached)
        process.kill()
        kill(cluster.pid("cloud"))
    process.communicate()
    cluster.up()


site = Site(SERVERS)
site.serve(HOME)
cluster = Cluster(HOME / "cloud")
target = Target.create(cluster, site)
target.run(IMPORT)
cloud = target.admin()
UNITS = waiting()
RECORDS = uncommitted()

print("-- a handover is killed while it stops the source, or is shut out there: nothing starts here", flush=True)
with stopping_the_source() as process:
    process.kill()
same(waiting(), UNITS)
with stopping_the_source() as process:
    site.change_status = 403
    site.changes.opened.set()
    same(process.wait(), 1)
same(waiting(), UNITS)
check_nothing_is_lost()

print("-- it is killed between two requests: no commit is possible, and it ends without the source", flush=True)
kill_both_when("a part is handed over", lambda: waiting() < UNITS, "hand-over --all")
assert 0 < waiting() < UNITS
assert "is not handed over" in target.run("commit", code=1)
same(uncommitted(), RECORDS)
check_nothing_is_lost()

target.run("hand-over --all")
same(statuses(), {"ACTIVE": SERVERS})

print("-- a commit is killed before it has its answer, and is repeated", flush=True)
kill_both_when("the cloud has the commit", lambda: uncommitted() < RECORDS, "commit")
target.run("commit")
same(uncommitted(), 0)
same(statuses(), {"ACTIVE": SERVERS})
check_nothing_is_lost()
