"""Images by stock's `rbd`, by QEMU and fio on stock's librbd, and by our crate."""

import json
import os
from pathlib import Path

import pytest

from harness.built import EXAMPLES
from harness.process import refused, run, run_bytes

# Two objects with data, and a hole between them.
DATA = os.urandom(1 << 20) + bytes(7 << 20) + os.urandom(1 << 20)


@pytest.fixture
def image(pool):
    """An image that holds DATA, as does the file `source`."""
    Path("source").write_bytes(DATA)
    run("rbd import --no-progress source", f"{pool}/disk")
    return f"{pool}/disk"


def export(image):
    return run_bytes("rbd export --no-progress", image, "-")


def overwrite(image, offset):
    """Returns what an image that held DATA holds afterwards."""
    run("qemu-io -f raw -c", f"write -P 0x5a {offset} 4096", f"rbd:{image}")
    return DATA[:offset] + b"\x5a" * 4096 + DATA[offset + 4096 :]


def info(image):
    return json.loads(run("rbd info --format json", image))


def test_an_imported_image_is_exported_grown_and_removed(pool, image):
    assert export(image) == DATA
    assert info(image)["features"] == ["layering", "exclusive-lock", "object-map", "fast-diff", "deep-flatten"]

    run("rbd resize --no-progress --size 10M", image)
    assert export(image) == DATA + bytes(1 << 20)

    run("rbd rm --no-progress", image)
    assert run("rbd ls", pool) == ""


def test_a_snapshot_keeps_its_data_and_is_rolled_back_to(image):
    run("rbd snap create --no-progress", f"{image}@before")
    written = overwrite(image, 512)
    assert export(image) == written
    assert export(f"{image}@before") == DATA

    run("rbd snap rollback --no-progress", f"{image}@before")
    assert export(image) == DATA


def test_a_clone_reads_its_parent_until_it_is_flattened(pool, image):
    clone = f"{pool}/clone"
    snapshot = f"{image}@base"
    run("rbd snap create --no-progress", snapshot)
    run("rbd snap protect", snapshot)
    run("rbd clone", snapshot, clone)

    written = overwrite(clone, 512)
    assert export(clone) == written
    refused(16, "busy", "rbd snap unprotect", snapshot)

    run("rbd flatten --no-progress", clone)
    run("rbd snap unprotect", snapshot)
    run("rbd snap rm --no-progress", snapshot)
    run("rbd rm --no-progress", image)
    assert export(clone) == written


def test_diffs_rebuild_an_image(pool, image):
    run("rbd snap create --no-progress", f"{image}@first")
    written = overwrite(image, 5 << 20)
    run("rbd export-diff --no-progress", f"{image}@first", "full")
    run("rbd export-diff --no-progress --from-snap first", image, "increment")
    assert Path("increment").stat().st_size < Path("full").stat().st_size

    copy = f"{pool}/copy"
    run("rbd create --size 1M", copy)
    run("rbd import-diff --no-progress full", copy)
    run("rbd import-diff --no-progress increment", copy)
    assert export(copy) == written


def test_qemu_converts_a_file_to_an_image(pool):
    Path("source").write_bytes(DATA)

    run("qemu-img convert -f raw -O raw source", f"rbd:{pool}/disk")
    run("qemu-img compare -f raw -F raw source", f"rbd:{pool}/disk")


def test_fio_verifies_random_writes(pool):
    run("rbd create --size 8M", f"{pool}/disk")

    run(
        f"fio --name=load --ioengine=rbd --pool={pool} --rbdname=disk --rw=randwrite --bsrange=512-64k --iodepth=16"
        " --verify=crc32c --verify_fatal=1 --verify_state_save=0",
        env={"CEPH_ARGS": "--rbd_cache=false"},
    )


def test_the_example_of_our_crate_passes_its_own_checks(pool, data_pool):
    run(EXAMPLES / "images", pool, data_pool)
