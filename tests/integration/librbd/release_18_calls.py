"""Calls functions of librbd 18 as C programs do, since Debian 12's python3-rbd does not know them.

A process loads one librbd for good, so this is a program: `release_18_calls.py FUNCTION ARGUMENTS`.
The arguments and the printed result are JSON.
"""

import contextlib
import ctypes as c
import json
import sys
from pathlib import Path

import rados
import rbd

FORMATS = {"luks1": 0, "luks2": 1, "luks": 2, "unknown": 3}
SIZE = 8 << 20

lib = c.CDLL("librbd.so.1")


class Versioned(c.Structure):
    _fields_ = (("cipher", c.c_uint), ("passphrase", c.c_char_p), ("size", c.c_size_t))


class AnyVersion(c.Structure):
    _fields_ = (("passphrase", c.c_char_p), ("size", c.c_size_t))


class Spec(c.Structure):
    _fields_ = (("format", c.c_int), ("options", c.c_void_p), ("size", c.c_size_t))


@contextlib.contextmanager
def open_image(pool_name, name):
    cluster = c.c_void_p()
    pool = c.c_void_p()
    image = c.c_void_p()
    assert lib.rados_create(c.byref(cluster), None) == 0
    assert lib.rados_conf_read_file(cluster, None) == 0
    assert lib.rados_connect(cluster) == 0
    assert lib.rados_ioctx_create(cluster, pool_name.encode(), c.byref(pool)) == 0
    assert lib.rbd_open(pool, name.encode(), c.byref(image), None) == 0

    yield image
    assert lib.rbd_close(image) == 0
    lib.rados_ioctx_destroy(pool)
    lib.rados_shutdown(cluster)


def missing(symbols):
    return [name for name in symbols if not hasattr(lib, name)]


def make_family(pool_name, text, parent_header, other_header):
    """Makes an encrypted parent and its clones, and returns the id of their snapshot."""
    with rados.Rados(conffile="") as cluster, cluster.open_ioctx(pool_name) as pool:
        rbd.RBD().create(pool, "parent", SIZE)
        with rbd.Image(pool, "parent") as parent:
            parent.write(Path(parent_header).read_bytes(), 0)
            parent.encryption_load(FORMATS["luks1"], "parent")
            parent.write(text.encode(), 0)
            parent.create_snap("s")
            parent.protect_snap("s")
            snap_id = parent.snap_get_id("s")

        with rbd.Image(pool, "parent") as parent:
            parent.write(b"x" * 512, 5 << 20)

        headers = {"clone": b"", "rekeyed": Path(other_header).read_bytes(), "by-release-18": b"RBDL"}
        for name, header in headers.items():
            rbd.RBD().clone(pool, "parent", "s", pool, name)
            with rbd.Image(pool, name) as clone:
                clone.write(header, 0)

    return snap_id


def read(pool, name, layers, length):
    """The first bytes of an image that is opened with these layers, each `FORMAT:PASSPHRASE`; or the errno."""
    specs = (Spec * len(layers))()
    # The specs only point to these.
    options = []
    for number, layer in enumerate(layers):
        kind, passphrase = layer.split(":")
        secret = passphrase.encode(), len(passphrase)
        options.append(AnyVersion(*secret) if kind == "luks" else Versioned(0, *secret))
        specs[number] = Spec(FORMATS[kind], c.addressof(options[-1]), c.sizeof(options[-1]))

    text = c.create_string_buffer(length)
    with open_image(pool, name) as image:
        result = lib.rbd_encryption_load2(image, specs, c.c_size_t(len(specs)))
        if result == 0:
            assert lib.rbd_read(image, c.c_uint64(0), c.c_size_t(length), text) == length

    return -result or text.raw.decode()


def diff(pool, name, snap_id, flags):
    """Offsets and lengths of what differs since a snapshot, or the errno."""
    extents = []

    @c.CFUNCTYPE(c.c_int, c.c_uint64, c.c_size_t, c.c_int, c.c_void_p)
    def tell(offset, length, exists, argument):
        extents.append((offset, length))
        return 0

    with open_image(pool, name) as image:
        result = lib.rbd_diff_iterate3(image, c.c_uint64(snap_id), c.c_uint64(0), c.c_uint64(SIZE), flags, tell, None)

    return -result or extents


function, arguments = sys.argv[1:]
print(json.dumps(globals()[function](*json.loads(arguments))))
