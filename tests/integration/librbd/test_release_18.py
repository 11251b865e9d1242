"""Our librbd has what QEMU 10 and Debian 13's python3-rbd bind: `rbd_encryption_load2` and `rbd_diff_iterate3`."""

import errno
import json
import sys
from pathlib import Path

import pytest

from harness.built import CLIENT_LIB
from harness.process import run

# The undefined symbols of QEMU 10's block-rbd.so. One that is missing keeps the module from loading.
QEMU_BINDS = """
    rados_conf_read_file rados_conf_set rados_connect rados_create rados_ioctx_create rados_ioctx_destroy
    rados_ioctx_set_namespace rados_shutdown rbd_aio_create_completion rbd_aio_discard rbd_aio_flush
    rbd_aio_get_return_value rbd_aio_readv rbd_aio_release rbd_aio_write_zeroes rbd_aio_writev rbd_close rbd_create
    rbd_diff_iterate2 rbd_encryption_format rbd_encryption_load rbd_encryption_load2 rbd_get_features rbd_get_flags
    rbd_get_parent_info rbd_get_size rbd_invalidate_cache rbd_namespace_exists rbd_open rbd_read rbd_remove rbd_resize
    rbd_snap_create rbd_snap_list rbd_snap_list_end rbd_snap_remove rbd_snap_rollback rbd_stat
"""
INCLUDE_PARENT = 1
WHOLE_OBJECT = 2
MIB = 1 << 20
TEXT = "written through the parent"


def call(function, *arguments):
    program = Path(__file__).with_name("release_18_calls.py")
    return json.loads(run(Path(sys.executable), program, function, json.dumps(arguments), env={"LD_LIBRARY_PATH": CLIENT_LIB}))


@pytest.fixture
def snap_id(pool):
    """Fills `pool` with an encrypted parent and the clones of this snapshot of it."""
    # Two headers, each with a key of its own.
    for name in "parent", "other":
        run("truncate -s 3M", name)
        run("cryptsetup luksFormat -q --type luks1 --pbkdf-force-iterations 1000", name, "-", stdin=name)

    return call("make_family", pool, TEXT, "parent", "other")


def test_every_symbol_that_qemu_binds_is_there():
    assert call("missing", QEMU_BINDS.split()) == []


def test_an_image_is_decrypted_only_if_each_layer_fits(pool, snap_id):
    def read(image, *layers):
        return call("read", pool, image, layers, len(TEXT))

    assert read("parent", "luks:parent") == TEXT
    assert read("clone", "luks:parent") == TEXT
    assert read("clone", "luks1:parent", "luks:parent") == TEXT

    assert read("parent") == errno.EINVAL
    assert read("parent", "luks:parent", "luks:parent") == errno.EINVAL
    assert read("clone", "luks:parent", "luks2:parent") == errno.EINVAL
    assert read("clone", "luks:parent", "luks:wrong") == errno.EPERM
    assert read("clone", "unknown:parent") == errno.EOPNOTSUPP
    assert read("rekeyed", "luks:other", "luks:parent") == errno.EOPNOTSUPP
    assert read("by-release-18", "luks:parent") == errno.EOPNOTSUPP


def test_a_diff_starts_at_the_id_of_a_snapshot_and_follows_its_flags(pool, snap_id):
    assert call("diff", pool, "parent", snap_id, 0) == [[4 * MIB, MIB + 512]]
    assert call("diff", pool, "parent", snap_id, WHOLE_OBJECT) == [[4 * MIB, 4 * MIB]]
    assert call("diff", pool, "clone", 0, 0) == []
    assert call("diff", pool, "clone", 0, INCLUDE_PARENT) == [[0, 3 * MIB]]

    assert call("diff", pool, "parent", snap_id + 1, 0) == errno.ENOENT
    assert call("diff", pool, "parent", 0, 4) == errno.EINVAL
