"""An unfound object, or a pool that does not answer, raises health and keeps no other disk from being saved."""

import json
import os
import time
from contextlib import closing
from pathlib import Path

import pytest

from harness.backups import NEVER, Store, await_next_second, write
from harness.built import LOLIGO
from harness.cluster import loligo, loligo_refuses, read_exports
from harness.file_system import Mounts
from harness.process import run
from harness.sample_buckets import client
from harness.wait import wait_until

pytestmark = pytest.mark.long


@pytest.fixture
def site(own_cluster):
    """The pool `disks` serves with one of its two OSDs."""
    cluster = own_cluster()
    cluster.up("--osds 2 --osd-size 1G --steward")
    cluster.create_pool("disks", pgs=1)
    cluster.ceph("osd pool set disks size 2")
    cluster.ceph("osd pool set disks min_size 1")
    loligo("rbd create -s 8M disks/sound")
    write("disks/sound", 1)
    return cluster


@pytest.fixture
def store(site, tmp_path):
    store = Store(tmp_path / "store", tmp_path / "key")
    store.backup("store add here")
    return store


def stop(cluster, osd):
    cluster.kill(f"osd.{osd}")
    cluster.wait_until_down(osd)


def make_unfound(cluster, name):
    """Only osd.0 has the object's last write, and it is down."""

    def has_peered():
        [pg] = cluster.query("pg ls-by-pool disks")["pg_stats"]
        return len(pg["acting"]) == 2 and {"active", "degraded"} <= set(pg["state"].split("+"))

    cluster.wait_until_clean()
    cluster.ceph("osd set norecover")
    stop(cluster, 1)
    Path("newer").write_text("newer")
    run("rados -p disks put", name, "newer")

    # `up` would wait for the recovery.
    cluster.start("osd.1")
    wait_until("osd.1 to know what it lacks", has_peered)
    stop(cluster, 0)
    wait_until("the object to be unfound", lambda: "OBJECT_UNFOUND" in cluster.health_checks())


def test_an_unfound_object_raises_health_and_the_run_ends_when_it_is_found(site, store, background):
    loligo("rbd create -s 8M disks/hurt")
    write("disks/hurt", 1)
    prefix = json.loads(run("rbd info --format json disks/hurt"))["block_name_prefix"]
    make_unfound(site, f"{prefix}.{1:016x}")

    loligo("schedule add nightly backup pool:disks --store here", *NEVER)
    background.start("run", LOLIGO, "schedule", "run", "nightly")
    [line] = wait_until("the warning", lambda: site.health_checks().get("SCHEDULE_STALLED"))
    assert line == "nightly is waiting for the OSDs, which do not answer in the pool disks"

    wait_until("the other disk's backup", lambda: store.backups("disks/sound"))
    loligo("schedule add other backup rbd:disks/sound --store here", *NEVER)
    assert "1 backup made" in loligo("schedule run other")

    site.ceph("osd unset norecover")
    site.up()
    wait_until("the hurt disk's backup", lambda: store.backups("disks/hurt"))
    wait_until("the warning to end", lambda: "SCHEDULE_STALLED" not in site.health_checks())


def test_a_run_gives_a_silent_pool_up_and_saves_the_rest(site, store):
    """More disks wait than a run saves at a time, and the sound one comes behind them."""
    site.create_pool("away", pgs=1)
    site.ceph("osd pool set away size 2")
    site.ceph("osd pool set away min_size 2")
    silent = [f"away/{n}" for n in range(17)]
    for image in *silent, "away/unnamed":
        loligo("rbd create -s 8M", image)

    selectors = ["pool:away", *(f"rbd:{image}" for image in silent), "pool:disks"]
    loligo("schedule add nightly backup", *selectors, "--store", "here", "--keep", "last=1", *NEVER)
    assert "19 backups made" in loligo("schedule run nightly")
    first = store.newest("disks/sound")
    await_next_second(time.time())

    site.ceph("config set client rados_osd_op_timeout 10")
    stop(site, 0)
    refusal = loligo_refuses(1, "pool:away: the cluster has not answered in time", "schedule run nightly")
    assert "1 backup made" in refusal
    assert store.newest("disks/sound") != first
    assert len(store.backups("away/")) == 18, "none counts as deleted"
    wait_until("the alert", lambda: "BACKUP_FAILED" in site.health_checks())


def write_files(site, byte):
    """The file `apart` lies in the pool `away`. Gives the selector of its backups."""
    if not site.query("fs ls"):
        site.up("--fs")
        site.ceph("osd pool create away 1")
        site.ceph("fs add_data_pool cephfs away")

    with closing(Mounts(site.dir)) as mounts:
        root = mounts.mount(f"mount-{byte}")
        if not (root / "apart").exists():
            (root / "apart").touch()
            os.setxattr(root / "apart", "ceph.file.layout.pool", b"away")
        for name in "apart", "whole":
            (root / name).write_bytes(bytes([byte]) * 100)
    return "fs:cephfs:/"


def write_objects(site, byte):
    """The same for objects, which are too large to lie in the index."""
    if not (site.dir / "s3rc").exists():
        site.up("--s3")
        site.ceph("osd pool create away 1")
        loligo("s3 add-class COLD away")

    keys = read_exports(site.dir / "s3rc")
    s3 = client(site.dir, (keys["AWS_ACCESS_KEY_ID"], keys["AWS_SECRET_ACCESS_KEY"]))
    s3.create_bucket(Bucket="mixed")
    s3.put_object(Bucket="mixed", Key="apart", Body=bytes([byte]) * 200_000, StorageClass="COLD")
    s3.put_object(Bucket="mixed", Key="whole", Body=bytes([byte]) * 200_000)
    return "bucket:mixed"


@pytest.mark.parametrize("fill", [write_files, write_objects])
def test_a_file_or_object_without_an_answer_is_left_out_and_its_earlier_backup_stays(site, store, background, fill):
    selector = fill(site, 1)
    for pool in site.query("osd pool ls"):
        site.ceph("osd pool set", pool, "size", 2)
        site.ceph("osd pool set", pool, "min_size", 2 if pool == "away" else 1)
    site.wait_until_clean()

    loligo("schedule add nightly backup", selector, "--store", "here", "--keep", "last=1", *NEVER)
    loligo("schedule run nightly")
    first = store.newest()
    await_next_second(time.time())

    fill(site, 2)
    site.ceph("config set client rados_osd_op_timeout 50")
    stop(site, 0)
    background.start("run", LOLIGO, "schedule", "run", "nightly")
    [line] = wait_until("the warning", lambda: site.health_checks().get("SCHEDULE_STALLED"))
    assert line.endswith("in the pool away")

    [line] = wait_until("the alert", lambda: site.health_checks().get("BACKUP_INCOMPLETE"))
    assert "apart" in line
    assert "whole" not in line
    assert [backup["id"] == first for backup in store.backups()] == [True, False]

    site.up()
    summary = loligo("schedule run nightly")
    assert "1 backup made, 2 removed" in summary
    assert ", 0 B read" not in summary, "it reads what the last one has left out"
