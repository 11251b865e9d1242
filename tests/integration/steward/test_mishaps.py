"""Backups outlast a killed steward, a full pool, an unreadable file and the loss of all monitors. A stale monitor stops."""

import json
import os
import shutil
import subprocess
from contextlib import closing

import pytest

from harness.backups import NEVER, Store, assert_has, blocked, write
from harness.built import LOLIGO
from harness.cluster import loligo, loligo_refuses
from harness.file_system import Mounts
from harness.process import is_running, run, run_bytes
from harness.releases import unpack
from harness.wait import wait_until

pytestmark = pytest.mark.long


@pytest.fixture
def site(own_cluster):
    cluster = own_cluster()
    cluster.up("--osds 1 --osd-size 1G --steward")
    cluster.create_pool("disks", pgs=1)
    loligo("rbd create -s 8M disks/one")
    return cluster


@pytest.fixture
def store(site, tmp_path):
    store = Store(tmp_path / "store", tmp_path / "key")
    store.backup("store add here")
    loligo("schedule add nightly backup pool:disks --store here", *NEVER)
    return store


def test_a_restore_of_everything_has_the_images_of_a_pool_that_the_last_runs_could_not_list(site, store):
    write("disks/one", 1)
    store.backup("create storage pool:disks")

    site.ceph("osd pool rename disks away")
    for _ in range(2):
        store.refuses("cannot open the pool disks", "create storage pool:disks")

    store.backup("restore-all")
    assert_has("disks/one", 1)


def test_an_interrupted_run_is_made_up_for(site, store, background):
    with blocked(store.folder / "config") as is_reached:
        background.start("run", LOLIGO, "schedule", "run", "nightly")
        wait_until("the run to open its store", is_reached)
        site.kill("steward")

    site.up()
    wait_until("the backup", store.backups)
    assert "it was interrupted" in site.log("steward")


def test_a_run_fails_at_once_on_a_full_pool(site, store):
    site.ceph("osd pool set-quota disks max_objects 1")
    wait_until("the pool to be full", lambda: "POOL_FULL" in site.query("health")["checks"])
    loligo_refuses(1, "the pool disks is full", "schedule run nightly")


def test_a_rollback_by_stock_that_is_killed_as_it_begins_hides_no_write(site, store):
    """A full data pool holds the rollback back behind its first step."""

    def object_map(suffix=""):
        return run_bytes("rados -p disks get", f"rbd_object_map.{image_id}{suffix}", "-")

    site.create_pool("data", pgs=1)
    run("rbd create -s 8M --data-pool data disks/two")
    image_id = json.loads(run("rbd info --format json disks/two"))["id"]
    store.backup("create rbd:disks/two")
    run("rbd snap create --no-progress disks/two@target")
    [target] = [snap["id"] for snap in json.loads(run("rbd snap ls --format json disks/two")) if snap["name"] == "target"]
    write("disks/two", 2)

    site.ceph("osd pool set-quota data max_bytes 1")
    wait_until("the pool to be full", lambda: "POOL_FULL" in site.query("health")["checks"])
    with subprocess.Popen(["rbd", "snap", "rollback", "--no-progress", "disks/two@target"]) as rollback:
        try:
            wait_until("the map to be the snapshot's", lambda: object_map() == object_map(f".{target:016x}"))
        finally:
            rollback.kill()
    [lock] = json.loads(run("rbd lock ls --format json disks/two"))
    run("rbd lock rm disks/two", lock["id"], lock["locker"])
    site.ceph("osd pool set-quota data max_bytes 0")
    wait_until("room", lambda: "POOL_FULL" not in site.query("health")["checks"])

    assert_has("disks/two", 2)
    store.backup("create rbd:disks/two")
    store.backup("restore", store.newest("disks/two"), "--to", "disks/back")
    assert_has("disks/back", 2)


def test_no_map_is_sealed_while_an_osd_of_the_last_release_may_change_it(own_cluster, tmp_path):
    def is_sealed_by_a_backup():
        store.backup("create rbd:disks/one")
        return "loligo.seal" in run("rados -p disks listxattr", f"rbd_object_map.{image_id}")

    cluster = own_cluster()
    unpack(cluster, "0.5", "stores")
    cluster.up()
    cluster.create_pool("disks", pgs=1)
    loligo("rbd create -s 8M disks/one")
    image_id = json.loads(run("rbd info --format json disks/one"))["id"]
    store = Store(tmp_path / "store", tmp_path / "key")
    store.backup("store add here")
    assert not is_sealed_by_a_backup()

    wait_until("the daemons' levels", lambda: "waits for" not in loligo("finalize --dry-run --dir", cluster.dir))
    loligo("finalize --dir", cluster.dir)
    assert is_sealed_by_a_backup()


def test_an_unreadable_file_is_left_out_by_name(site, store, tmp_path):
    site.up("--fs")
    [usual] = site.query("fs ls")[0]["data_pools"]
    site.ceph("osd pool create closed 1")
    site.ceph("fs add_data_pool cephfs closed")
    with closing(Mounts(site.dir)) as mounts:
        root = mounts.mount("mount")
        (root / "apart").touch()
        os.setxattr(root / "apart", "ceph.file.layout.pool", b"closed")
        (root / "apart").write_text("lost")
        (root / "whole").write_text("kept")

    keyring = tmp_path / "keyring"
    caps = ["mon", "allow *", "mds", "allow *", "osd", f"allow * pool={usual}"]
    keyring.write_text(site.ceph("auth get-or-create client.narrow", *caps))
    store.refuses("is without /apart", "create fs:cephfs:/ -n client.narrow -k", keyring)
    assert store.restic("dump latest /files/whole") == b"kept"


def test_rebuilt_monitors_get_their_settings_back_or_health_says_that_they_are_lost(site, store):
    def rebuild():
        site.down()
        shutil.rmtree(site.dir / "mon/ceph-a/store.db")
        loligo("mon rebuild --dir", site.dir)

    def schedules():
        return json.loads(loligo("schedule list --json"))["schedules"]

    loligo("schedule run nightly")
    before = schedules()
    rebuild()
    site.up()
    assert schedules() == before
    loligo("schedule run nightly")

    rebuild()
    (site.dir / "steward/settings.json").unlink()
    site.up()
    wait_until("the warning", lambda: "STEWARD_SETTINGS_LOST" in site.query("health")["checks"])


@pytest.mark.parametrize("names", ["a", "abc"])
def test_monitors_whose_stores_are_older_than_the_osds_stop(own_cluster, tmp_path, names):
    cluster = own_cluster()
    cluster.up(f"--mons {len(names)} --osds 1 --osd-size 1G")
    monitors = [f"mon.{name}" for name in names]
    cluster.kill(*monitors)
    shutil.copytree(cluster.dir / "mon", tmp_path / "older")
    cluster.up()

    for _ in range(10):
        cluster.ceph("osd set noout")
        cluster.ceph("osd unset noout")
    cluster.create_pool("newer", pgs=1)
    cluster.wait_until_clean()

    cluster.kill(*monitors)
    shutil.rmtree(cluster.dir / "mon")
    shutil.copytree(tmp_path / "older", cluster.dir / "mon")
    for monitor in monitors:
        cluster.start(monitor)
    pids = {name: cluster.pid(f"mon.{name}") for name in names}
    cluster.killed.update(monitors)

    def stopped():
        return [name for name, pid in pids.items() if not is_running(pid)]

    wait_until("a majority to stop", lambda: 2 * len(stopped()) > len(names))
    for name in stopped():
        loligo_refuses(1, "older than the OSDs", f"mon -i {name} -c", cluster.conf)
