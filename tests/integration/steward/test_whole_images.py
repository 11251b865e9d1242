"""A backup of `storage` saves any RBD image with its snapshots, and leaves none harder to delete."""

import os
import signal
import time
from pathlib import Path

import pytest

from harness.backups import NEVER, Store, await_next_second
from harness.built import LOLIGO
from harness.cluster import loligo
from harness.process import run, run_bytes
from harness.wait import wait_until

SMALL = "--osds 1 --osd-size 1G"


def write(image, *commands, **options):
    run("qemu-io -f raw", f"rbd:{image}", *[word for command in commands for word in ("-c", command)], **options)


def content(image):
    return run_bytes(LOLIGO, "rbd", "export", "--no-progress", image, "-")


def saved_content(store, image):
    return run_bytes(LOLIGO, "backup", "dump", store.newest(f"rbd:{image}"), "disk", *store.flags)


def save(store, image, read):
    """A run reads so much, and has the image's bytes."""
    assert f" {read} read" in store.backup("create storage")
    assert saved_content(store, image) == content(image)


def make_non_primary(image):
    loligo("rbd mirror pool enable disks image")
    loligo("rbd mirror pool peer add disks client.peer@elsewhere")
    loligo("rbd mirror image enable", image, "snapshot")
    loligo("rbd mirror image demote", image)


@pytest.fixture(scope="module")
def site(module_cluster):
    module_cluster.up(SMALL)
    return module_cluster


@pytest.fixture
def store(site, tmp_path, monkeypatch):
    """The cluster's only store, and its only pool `disks` with the image `one`."""
    monkeypatch.setenv("CEPH_CONF", str(site.conf))
    site.create_pool("disks", pgs=1)
    loligo("rbd create -s 16M disks/one")
    write("disks/one", "write -P 1 1M 4k", "write -P 2 5M 4k", "write -P 3 9M 4k")

    store = Store(tmp_path / "store", tmp_path / "key")
    store.backup("store add here")
    yield store

    monkeypatch.setenv("CEPH_CONF", str(site.conf))
    loligo("backup store remove here")
    site.remove_pool("disks")


def test_an_image_keeps_no_snapshot_and_only_its_changes_are_read(store):
    save(store, "disks/one", "12.0 MiB")
    save(store, "disks/one", "0 B")

    write("disks/one", "write -P 4 5M 4k", "discard 8M 4M")
    save(store, "disks/one", "4.0 MiB")

    # A writer's clock does not hide its write.
    [faketime] = Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1")
    write("disks/one", "write -P 5 1M 4k", env={"LD_PRELOAD": faketime, "FAKETIME": "-10m", "FAKETIME_DONT_FAKE_MONOTONIC": 1})
    save(store, "disks/one", "4.0 MiB")

    run("rbd rm --no-progress disks/one")


def test_what_a_killed_run_has_left_goes_also_from_the_trash(store):
    store.backup("create rbd:disks/one")
    prefix = ".".join(loligo("rbd snap ls disks/one").split("loligo-backup")[1].split(".")[:2])
    loligo("rbd snap purge --no-progress disks/one")

    loligo("rbd create -s 4M disks/two")
    for image in "disks/one", "disks/two":
        loligo("rbd snap create --no-progress", f"{image}@loligo-backup{prefix}.manual.1.0000.tmp")
    loligo("rbd trash mv disks/two")
    store.backup("create storage except:rbd:disks/one")
    run("rbd trash purge --no-progress disks")

    loligo("schedule add nightly backup storage --store here", *NEVER)
    loligo("rbd snap create --no-progress", f"disks/one@loligo-backup{prefix}.nightly.1.0000.tmp")
    loligo("schedule remove nightly")
    run("rbd rm --no-progress disks/one")


def test_a_non_primary_image_is_saved_from_its_mirror_snapshot(store):
    make_non_primary("disks/one")
    snapshots = loligo("rbd snap ls --all disks/one")

    save(store, "disks/one", "12.0 MiB")
    save(store, "disks/one", "0 B")
    assert loligo("rbd snap ls --all disks/one") == snapshots

    store.backup("restore", store.newest("rbd:disks/one"), "--to", "disks/back")
    write("disks/back", "read -P 2 5M 4k", "write -P 6 5M 4k")


@pytest.mark.long
def test_a_mirror_snapshot_that_is_replaced_while_it_is_read_gives_way_to_the_newer_one(store, background):
    Path("noise").write_bytes(os.urandom(16 << 20))
    write("disks/one", "write -s noise 0 16M")
    make_non_primary("disks/one")

    limits = ["--connections", "1", "--upload-limit", "4MiB/s"]
    backup = background.start("backup", LOLIGO, "backup", "create", "storage", *limits, *store.flags)
    wait_until("the first chunk", lambda: any(pack.stat().st_size > 1 << 20 for pack in store.packs()))
    backup.send_signal(signal.SIGSTOP)
    assert not store.backups("rbd:")

    loligo("rbd mirror image promote --force disks/one")
    write("disks/one", "write -P 7 0 4k", "write -P 8 13M 4k")
    loligo("rbd mirror image demote disks/one")
    backup.send_signal(signal.SIGCONT)

    assert backup.wait() == 0, background.log("backup")
    assert saved_content(store, "disks/one") == content("disks/one")


def test_an_idle_image_that_takes_no_snapshot_is_saved(store):
    for image in "locked", "limited", "journaled":
        loligo("rbd cp --no-progress disks/one", f"disks/{image}")
    loligo("rbd lock add disks/locked me")
    loligo("rbd snap limit set --limit 0 disks/limited")
    run("rbd feature enable disks/journaled journaling")

    store.backup("create storage")
    for image in "locked", "limited", "journaled":
        assert saved_content(store, f"disks/{image}") == content("disks/one")
    save(store, "disks/locked", "0 B")


@pytest.mark.long
def test_snapshots_come_back_also_beside_a_newer_backup(store, own_cluster):
    loligo("rbd snap create --no-progress disks/one@first")
    loligo("rbd snap protect disks/one@first")
    write("disks/one", "write -P 4 5M 4k")
    save(store, "disks/one", "16.0 MiB")

    write("disks/one", "discard 0 4M")
    loligo("rbd snap create --no-progress disks/one@second")
    loligo("rbd resize --no-progress -s 20M disks/one")
    write("disks/one", "write -P 5 17M 4k")
    save(store, "disks/one", "4.0 MiB")
    save(store, "disks/one", "0 B")

    write("disks/one", "write -P 6 9M 4k")
    await_next_second(time.time())
    store.backup("create rbd:disks/one")
    store.restic("check")
    states = {name: content(f"disks/one{name}") for name in ["@first", "@second", ""]}

    own_cluster().up(SMALL)
    store.backup("restore-all")
    assert {name: content(f"disks/one{name}") for name in states} == states
    loligo("rbd snap unprotect disks/one@first")
    loligo("rbd snap purge --no-progress disks/one")


def test_a_restore_fails_without_a_newer_backup_that_was_not_in_its_run(store):
    store.backup("create storage")
    records = store.newest("whole storage")
    loligo("rbd create -s 4M disks/late")
    await_next_second(time.time())
    store.backup("create rbd:disks/late")

    store.refuses("the newest state of rbd:disks/late is NOT restored", "restore-all --dry-run")
    store.backup("restore-all --dry-run", records)
