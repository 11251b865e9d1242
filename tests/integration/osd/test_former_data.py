"""Old disks, removed objects and PGs that begin anew lose nothing that some OSD still has."""

import shutil
import signal
from collections.abc import Callable
from pathlib import Path

import pytest

from harness.cluster import Cluster, loligo
from harness.process import run
from harness.wait import wait_for, wait_until


@pytest.fixture
def pair(own_cluster: Callable[[], Cluster]) -> Cluster:
    """Two OSDs, of which one is enough to serve the object `letter` in the one PG of the pool `objects`."""
    cluster = own_cluster()
    cluster.up("--osds 2 --osd-size 1G")
    cluster.create_pool("objects", pgs=1)
    loligo("rados -p objects put letter -", stdin="old")
    return cluster


def folder(cluster: Cluster, osd: int) -> Path:
    return cluster.dir / "osd" / f"ceph-{osd}"


def stop(cluster: Cluster, osd: int) -> None:
    cluster.kill(f"osd.{osd}", by=signal.SIGTERM)
    cluster.wait_until_down(osd)


def letter() -> str:
    return loligo("rados -p objects get letter -")


def test_an_osd_on_an_old_disk_does_not_deny_later_writes(pair: Cluster) -> None:
    pg = pair.query("osd map objects letter")["pgid"]
    stop(pair, 0)
    run("cp -a --sparse=always", folder(pair, 0), "old")
    pair.up()
    pair.wait_until_clean()

    stop(pair, 1)
    loligo("rados -p objects put letter -", stdin="new")
    stop(pair, 0)
    shutil.move(folder(pair, 0), "new")
    shutil.move("old", folder(pair, 0))

    pair.start("osd.0")
    pair.start("osd.1")
    pair.wait_until_active("osd.0", "osd.1")
    wait_for("the PG's state", lambda: pair.query("pg", pg, "query")["state"], "down")
    wait_until("the OSD's warning", lambda: "osd.0 runs on an old copy" in pair.ceph("log last 50"))

    stop(pair, 0)
    shutil.rmtree(folder(pair, 0))
    shutil.move("new", folder(pair, 0))
    pair.up()
    assert letter() == "new"


def test_an_object_that_is_removed_from_its_primary_is_recovered(pair: Cluster) -> None:
    primary = pair.query("osd map objects letter")["acting_primary"]
    for flags in ([], ["--force"]):
        stop(pair, primary)
        loligo("objectstore-tool --data-path", folder(pair, primary), "letter", "remove", *flags)
        pair.up()
        pair.wait_until_clean()
        assert letter() == "old"


def test_a_replica_that_returns_to_a_recreated_pg_is_kept(pair: Cluster) -> None:
    pg = pair.query("osd map objects letter")["pgid"]
    tools = [["objectstore-tool --data-path", folder(pair, osd)] for osd in (0, 1)]
    stop(pair, 0)
    stop(pair, 1)
    loligo(*tools[1], "--op", "remove", "--pgid", pg, "--force")
    pair.start("osd.1")
    pair.wait_until_active("osd.1")
    pair.ceph("osd force-create-pg", pg, "--yes-i-really-mean-it")
    loligo("rados -p objects put note -", stdin="later")

    pair.up()
    pair.wait_until_clean()
    assert loligo("rados -p objects ls").split() == ["note"]

    # After a kill, the store has the change only in its journal.
    pair.kill("osd.0")
    stop(pair, 1)
    kept = loligo(*tools[0], "--op", "list-kept").split()[0]
    assert loligo(*tools[0], "--pgid", kept, "letter", "get-bytes") == "old"
    loligo(*tools[0], "--op", "export-remove", "--pgid", kept, "--file", "former")
    loligo(*tools[0], "--op", "fsck-deep")

    for osd, tool in enumerate(tools):
        loligo(*tool, "--op", "export-remove", "--pgid", pg, "--file", f"later-{osd}")
    loligo(*tools[0], "--op", "import", "--file", "former")
    loligo(*tools[0], "--op", "mark-complete", "--pgid", pg, "--force")
    pair.up()
    assert letter() == "old"
