"""Calls functions of librbd 18 as C programs do: Debian 12's python3-rbd does not know them."""

import ctypes as c
import errno
import sys
from pathlib import Path

import rados
import rbd

# The undefined symbols of QEMU 10's block-rbd.so. One that is missing keeps the module from loading.
QEMU_BINDS = """
    rados_conf_read_file rados_conf_set rados_connect rados_create rados_ioctx_create rados_ioctx_destroy
    rados_ioctx_set_namespace rados_shutdown rbd_aio_create_completion rbd_aio_discard rbd_aio_flush
    rbd_aio_get_return_value rbd_aio_readv rbd_aio_release rbd_aio_write_zeroes rbd_aio_writev rbd_close rbd_create
    rbd_diff_iterate2 rbd_encryption_format rbd_encryption_load rbd_encryption_load2 rbd_get_features rbd_get_flags
    rbd_get_parent_info rbd_get_size rbd_invalidate_cache rbd_namespace_exists rbd_open rbd_read rbd_remove rbd_resize
    rbd_snap_create rbd_snap_list rbd_snap_list_end rbd_snap_remove rbd_snap_rollback rbd_stat
"""
LUKS1, LUKS2, LUKS = 0, 1, 2
INCLUDE_PARENT, WHOLE_OBJECT = 1, 2
TEXT = b"written through the parent"


class Versioned(c.Structure):
    _fields_ = (("cipher", c.c_uint), ("passphrase", c.c_char_p), ("size", c.c_size_t))


class AnyVersion(c.Structure):
    _fields_ = (("passphrase", c.c_char_p), ("size", c.c_size_t))


class Spec(c.Structure):
    _fields_ = (("format", c.c_int), ("options", c.c_void_p), ("size", c.c_size_t))


def read(name, *layers):
    """The first bytes of an image that is opened with these formats and passphrases, or the errno."""
    image, text = c.c_void_p(), c.create_string_buffer(len(TEXT))
    assert lib.rbd_open(c_pool, name.encode(), c.byref(image), None) == 0
    options = [AnyVersion(p, len(p)) if f == LUKS else Versioned(0, p, len(p)) for f, p in layers]
    specs = [Spec(f, c.addressof(o), c.sizeof(o)) for (f, _), o in zip(layers, options, strict=True)]
    result = lib.rbd_encryption_load2(image, (Spec * len(specs))(*specs), c.c_size_t(len(specs)))
    if result == 0:
        assert lib.rbd_read(image, c.c_uint64(0), c.c_size_t(len(TEXT)), text) == len(TEXT)
    assert lib.rbd_close(image) == 0
    return -result or text.raw


def diff(name, snap_id, flags):
    """Offsets and lengths of what differs since a snapshot, or the errno."""
    image, extents = c.c_void_p(), []
    assert lib.rbd_open(c_pool, name.encode(), c.byref(image), None) == 0
    callback = c.CFUNCTYPE(c.c_int, c.c_uint64, c.c_size_t, c.c_int, c.c_void_p)
    tell = callback(lambda offset, length, *_: extents.append((offset, length)) or 0)
    result = lib.rbd_diff_iterate3(image, c.c_uint64(snap_id), c.c_uint64(0), c.c_uint64(8 << 20), flags, tell, None)
    assert lib.rbd_close(image) == 0
    return -result or extents


pool_name, parent_header, other_header = sys.argv[1:]
lib = c.CDLL("librbd.so.1")
assert [name for name in QEMU_BINDS.split() if not hasattr(lib, name)] == []

with rados.Rados(conffile="") as cluster, cluster.open_ioctx(pool_name) as pool:
    rbd.RBD().create(pool, "parent", 8 << 20)
    with rbd.Image(pool, "parent") as parent:
        parent.write(Path(parent_header).read_bytes(), 0)
        parent.encryption_load(LUKS1, "parent")
        parent.write(TEXT, 0)
        parent.create_snap("s")
        parent.protect_snap("s")
        snap = parent.snap_get_id("s")
    with rbd.Image(pool, "parent") as parent:
        parent.write(b"x" * 512, 5 << 20)
    headers = {"clone": b"", "rekeyed": Path(other_header).read_bytes(), "by-release-18": b"RBDL"}
    for clone_name, header in headers.items():
        rbd.RBD().clone(pool, "parent", "s", pool, clone_name)
        with rbd.Image(pool, clone_name) as clone:
            clone.write(header, 0)

c_cluster, c_pool = c.c_void_p(), c.c_void_p()
assert lib.rados_create(c.byref(c_cluster), None) == 0
assert lib.rados_conf_read_file(c_cluster, None) == 0
assert lib.rados_connect(c_cluster) == 0
assert lib.rados_ioctx_create(c_cluster, pool_name.encode(), c.byref(c_pool)) == 0
RIGHT = (LUKS, b"parent")
for case, expected in [
    (("parent", RIGHT), TEXT),
    (("clone", RIGHT), TEXT),
    (("clone", (LUKS1, b"parent"), RIGHT), TEXT),
    (("parent",), errno.EINVAL),
    (("parent", RIGHT, RIGHT), errno.EINVAL),
    (("clone", RIGHT, (LUKS2, b"parent")), errno.EINVAL),
    (("clone", RIGHT, (LUKS, b"wrong")), errno.EPERM),
    (("clone", (3, b"parent")), errno.EOPNOTSUPP),
    (("rekeyed", (LUKS, b"other"), RIGHT), errno.EOPNOTSUPP),
    (("by-release-18", RIGHT), errno.EOPNOTSUPP),
]:
    found = read(*case)
    assert found == expected, (case, found)
assert diff("parent", snap, 0) == [(4 << 20, (1 << 20) + 512)]
assert diff("parent", snap, WHOLE_OBJECT) == [(4 << 20, 4 << 20)]
assert diff("clone", 0, 0) == []
assert diff("clone", 0, INCLUDE_PARENT) == [(0, 3 << 20)]
assert (diff("parent", snap + 1, 0), diff("parent", 0, 4)) == (errno.ENOENT, errno.EINVAL)
lib.rados_ioctx_destroy(c_pool)
lib.rados_shutdown(c_cluster)
