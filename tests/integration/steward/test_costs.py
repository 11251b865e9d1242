"""A backup costs its changes: object maps and what makes them wrong, large disks, and large stores."""

import json
import os
from pathlib import Path

import pytest
import rbd

from harness.backups import Store
from harness.cluster import loligo
from harness.process import run
from harness.synthetic_store import SyntheticFolder

MIB = 1 << 20
GIB = 1 << 30
CHUNK = 4 * MIB


@pytest.fixture
def store(cluster, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    store = Store(tmp_path / "store", tmp_path / "key")
    store.backup("store add costs")
    yield store
    loligo("backup store remove costs")


class Disk:
    """An image that stock's librbd writes, and of which only the first bytes of some chunks are used."""

    def __init__(self, ioctx, pool, store, size):
        self.ioctx, self.pool, self.store = ioctx, pool, store
        self.spec = f"{pool}/disk"
        self.used = set()
        self.restores = 0
        loligo("rbd create --size", f"{size // MIB}M", self.spec)

    def write(self, text, *chunks):
        self.used.update(chunks)
        with rbd.Image(self.ioctx, "disk") as image:
            for chunk in chunks:
                image.write(text.encode(), chunk * CHUNK)

    def heads(self, name):
        with rbd.Image(self.ioctx, name, read_only=True) as image:
            return image.size(), {chunk: image.read(chunk * CHUNK, 16) for chunk in self.used}

    def begin_rollback(self, snap):
        """What stock's rollback does first, and all that it leaves if it is killed then."""
        with rbd.Image(self.ioctx, "disk", read_only=True) as image:
            head = f"rbd_object_map.{image.id()}"
            self.ioctx.write_full(head, self.ioctx.read(f"{head}.{image.snap_get_id(snap):016x}"))

    def save(self):
        return self.store.backup("create", f"rbd:{self.spec}")

    def assert_restores(self):
        self.restores += 1
        self.store.backup("restore", self.store.newest(self.spec), "--to", f"{self.pool}/back{self.restores}")
        assert self.heads(f"back{self.restores}") == self.heads("disk")


def requests(cluster):
    return sum(cluster.query("tell", osd, "perf", "dump")["osd"]["op"] for osd in cluster.daemons() if osd.startswith("osd"))


def test_the_requests_for_a_thin_disk_follow_its_data_and_restic_reads_its_parts(cluster, ioctx, pool, store):
    disk = Disk(ioctx, pool, store, 100 * GIB)
    last = 100 * GIB // CHUNK - 1
    disk.write("old", 0, 5000, last)

    for change, read in ([], "12.0 MiB"), ([], "0 B"), ([5000, 9000], "8.0 MiB"):
        disk.write("new", *change)
        before = requests(cluster)
        assert f" {read} read" in disk.save()
        assert requests(cluster) - before < 1000, "the disk has 25,600 possible objects"

    disk.assert_restores()
    store.restic("check --read-data")
    listed = [json.loads(line) for line in store.restic("ls --json", store.newest()).splitlines()]
    parts = {node["path"]: node["size"] for node in listed if node.get("name") == "data"}
    assert parts == {f"/disk/{n:06}/data": min(16, 100 - 16 * n) * GIB for n in range(7)}


def test_a_rollback_by_stock_is_saved_though_its_map_calls_the_changes_clean(ioctx, pool, store):
    """The changed chunk is not among the first ones, and the snapshots are gone before the backup."""
    disk = Disk(ioctx, pool, store, 80 * CHUNK)
    disk.write("old", *range(80))
    for name in "older", "target":
        run("rbd snap create --no-progress", f"{disk.spec}@{name}")
    disk.write("new", 75)
    disk.save()

    run("rbd snap rollback --no-progress", f"{disk.spec}@target")
    for name in "older", "target":
        run("rbd snap rm --no-progress", f"{disk.spec}@{name}")
    [base] = [snap["name"] for snap in json.loads(run("rbd snap ls --format json", disk.spec))]
    assert run("rbd diff --whole-object --from-snap", base, disk.spec).strip() == "", "stock's own diff misses it"

    assert " 4.0 MiB read" in disk.save()
    assert store.backup("dump", store.newest(), "disk")[75 * CHUNK :].startswith("old")


@pytest.mark.parametrize("target", ["before the backup", "after the backup", "before any backup"])
def test_writes_that_a_killed_rollback_has_made_the_map_forget_are_saved(cluster, ioctx, pool, store, target):
    """The target's map has no mark of a change, the written chunks are not among the first ones, and the snapshots go."""
    disk = Disk(ioctx, pool, store, 2000 * CHUNK)
    disk.write("old", *range(70))
    if target == "after the backup":
        disk.save()
    for name in "older", "target":
        run("rbd snap create --no-progress", f"{disk.spec}@{name}")
    if target == "before the backup":
        disk.save()

    disk.write("new", 69, 1500)
    disk.begin_rollback("target")
    for name in "target", "older":
        run("rbd snap rm --no-progress", f"{disk.spec}@{name}")
    disk.write("later", 100)
    disk.save()
    disk.assert_restores()

    disk.save()
    before = requests(cluster)
    disk.save()
    assert requests(cluster) - before < 1000, "the maps are trusted again"


def test_snapshots_and_a_second_store_in_between_leave_the_maps_trusted(cluster, ioctx, pool, store, tmp_path):
    other = Store(tmp_path / "other", tmp_path / "key")
    other.backup("store add other")
    disk = Disk(ioctx, pool, store, 2000 * CHUNK)
    disk.write("old", 1, 2)
    disk.save()

    before = requests(cluster)
    for chunk in 2, 3:
        disk.write("new", chunk)
        run("rbd snap create --no-progress", f"{disk.spec}@{chunk}")
    run("rbd snap rm --no-progress", f"{disk.spec}@3")
    run("rbd resize --no-progress --size 10G", disk.spec)
    other.backup("create", f"rbd:{disk.spec}")
    loligo("backup store remove other")

    assert " 8.0 MiB read" in disk.save()
    assert requests(cluster) - before < 1500, "the disk has 2,560 possible objects"


def test_writes_that_no_map_has_seen_are_saved(ioctx, pool, store):
    disk = Disk(ioctx, pool, store, 10 * CHUNK)
    disk.write("old", 1, 2)
    disk.save()

    run("rbd feature disable", disk.spec, "fast-diff", "object-map")
    disk.write("new", 2, 7)
    run("rbd feature enable", disk.spec, "object-map", "fast-diff")
    assert " 8.0 MiB read" in disk.save()
    disk.assert_restores()


def test_a_snapshot_in_between_that_has_lost_its_map_hides_no_change(ioctx, pool, store):
    disk = Disk(ioctx, pool, store, 100 * CHUNK)
    disk.write("old", *range(70))
    disk.save()

    disk.write("new", 69)
    with rbd.Image(ioctx, "disk") as image:
        image.create_snap("between")
        ioctx.remove_object(f"rbd_object_map.{image.id()}.{image.snap_get_id('between'):016x}")
    assert " 4.0 MiB read" in disk.save()


def test_a_large_store_is_read_once_and_a_dry_run_finds_its_one_lost_pack(ioctx, pool, store):
    disk = Disk(ioctx, pool, store, CHUNK)
    disk.write(os.urandom(100_000).hex(), 0)
    disk.save()
    own_pack = store.packs()[-1]
    SyntheticFolder(store.folder, store.key).add_disk(48, nights=2)
    assert "sample" not in disk.save()
    assert "only a sample of the store's packs was checked" in disk.save()

    # The cache has the index by now, and goes by the files' names and lengths.
    large = max((store.folder / "index").iterdir(), key=lambda file: file.stat().st_size)
    content = large.read_bytes()
    large.write_bytes(bytes(len(content)))
    disk.assert_restores()
    store.refuses("nothing is pruned, since index/.* is damaged", "prune")
    large.write_bytes(content)

    own_pack.rename(Path("pack"))
    store.refuses("has lost parts", "restore", store.newest(disk.spec), "--in-place", "--dry-run")
    assert "has lost 1 of its packs" in disk.save()
    disk.assert_restores()
