"""An OSD runs only on its own store, with sound maps of its monitors' history, and as one process."""

import mmap
import shutil
import signal
from collections.abc import Callable
from pathlib import Path

import pytest

from harness.cluster import Cluster, loligo, loligo_refuses
from harness.process import run
from harness.wait import wait_until


@pytest.fixture
def pair(own_cluster: Callable[[], Cluster]) -> Cluster:
    """Two OSDs with the object `letter` in the one PG of the pool `objects`."""
    cluster = own_cluster()
    cluster.up("--osds 2 --osd-size 1G")
    cluster.create_pool("objects", pgs=1)
    loligo("rados -p objects put letter -", stdin="hello")
    return cluster


def folder(cluster: Cluster, osd: int) -> Path:
    return cluster.dir / "osd" / f"ceph-{osd}"


def stop(cluster: Cluster, *osds: str) -> None:
    cluster.kill(*osds, by=signal.SIGTERM)


def check_serves(cluster: Cluster) -> None:
    cluster.up()
    assert loligo("rados -p objects get letter -") == "hello"


def rot(device: Path, content: bytes) -> None:
    """Flips a bit in the middle of `content`, which the device must have."""
    with open(device, "r+b") as file, mmap.mmap(file.fileno(), 0) as data:
        at = data.find(content)
        assert at >= 0
        data[at + len(content) // 2] ^= 1


def test_an_osd_refuses_a_wrong_store_and_ends_as_a_copy(pair: Cluster, tmp_path: Path) -> None:
    stop(pair, "osd.0", "osd.1")
    start = ["osd -f -i 0 -c", pair.conf, "--keyring", folder(pair, 0) / "keyring"]
    loligo_refuses(1, "belongs to osd.1, not to osd.0", *start, "--osd-data", folder(pair, 1))
    loligo_refuses(1, "belongs to cluster", *start, "--fsid", "11111111-2222-3333-4444-555555555555")

    run("cp -a --sparse=always", folder(pair, 0), "copy")
    check_serves(pair)
    before = pair.query("osd dump")["osds"][0]

    own_files = ["--pid-file", tmp_path / "pid", "--admin-socket", tmp_path / "asok", "--log-file", tmp_path / "log"]
    loligo_refuses(1, "osd.0 already runs at", *start, "--osd-data", tmp_path / "copy", *own_files)
    assert pair.query("osd dump")["osds"][0]["up_from"] == before["up_from"]
    assert "has a copy of its disk" in pair.ceph("log last 50")


def test_an_osd_does_not_follow_monitors_that_have_lost_a_pool(pair: Cluster) -> None:
    store = pair.dir / "mon" / "ceph-a"
    pair.kill("mon.a", by=signal.SIGTERM)
    shutil.copytree(store, "old")
    pair.up()
    pair.create_pool("later", pgs=1)
    loligo("rados -p later put note -", stdin="kept")
    newest = pair.query("osd stat")["epoch"]

    pair.kill("mon.a", "osd.0", "osd.1")
    shutil.move(store, "new")
    shutil.move("old", store)
    pair.start("mon.a")
    while pair.query("osd stat")["epoch"] <= newest:
        pair.ceph("osd set noout")
        pair.ceph("osd unset noout")

    pair.start("osd.0")
    wait_until("the OSD to stop", lambda: "they have different histories" in pair.log("osd.0"))

    pair.down()
    shutil.rmtree(store)
    shutil.move("new", store)
    pair.up()
    assert loligo("rados -p later get note -") == "kept"


def test_the_tool_repairs_a_rotten_map_and_spares_other_replicas(pair: Cluster) -> None:
    pg = pair.query("osd map objects letter")["pgid"]
    stop(pair, "osd.0")
    tool = ["objectstore-tool --data-path", folder(pair, 0)]
    loligo_refuses(1, "osd.1 may have objects", *tool, "--op", "mark-complete", "--pgid", pg)
    loligo(*tool, "--op", "mark-complete", "--pgid", pg, "--force", "--dry-run")

    loligo(*tool, "--op", "get-osdmap", "--file", "map")
    for remedy in (["repair"], ["set-osdmap", "--file", "map"]):
        rot(folder(pair, 0) / "block", Path("map").read_bytes())
        loligo_refuses(1, r"osdmap \d+ is damaged", *tool, "--op", "fsck")
        loligo(*tool, "--op", *remedy)
        loligo(*tool, "--op", "fsck-deep")

    check_serves(pair)
