"""The part of migration.sh that uses librbd, stock's or ours."""

import ctypes
import os
import random
import sys
import threading
import time
from pathlib import Path

import rados
import rbd

OBJECT = 512 << 10


def write(cluster, spec, file, seed, stop=None):
    """Changes an image and a file alike, a few times or until the file `stop` appears."""
    pool, name = spec.split("/")
    rng = random.Random(seed)
    with cluster.open_ioctx(pool) as io, rbd.Image(io, name) as image:
        model = bytearray(Path(file).read_bytes().ljust(image.size(), b"\0"))

        def change():
            if rng.random() < float(os.environ.get("ZEROS", "0")):
                at, data = rng.randrange(len(model) // OBJECT) * OBJECT, bytes(OBJECT)
                image.write_zeroes(at, OBJECT)
            else:
                at, data = rng.randrange(len(model) - 70_000), rng.randbytes(rng.randrange(1, 70_000))
                image.write(data, at)
            model[at : at + len(data)] = data
            assert image.read(at, len(data)) == data

        for _ in range(4):
            change()
        if stop:
            Path(stop + ".ready").touch()
            while not Path(stop).exists():
                change()
                time.sleep(0.1)
            assert image.is_exclusive_lock_owner(), "the lock was taken away"
        assert image.read(0, len(model)) == model
    Path(file).write_bytes(model)


def show(what, call, *args, **options):
    try:
        print(what, call(*args, **options))
    except rbd.Error as e:
        print(what, type(e).__name__)


def updates(pool, other):
    """python3-rbd does not bind `rbd_update_watch`."""
    librados, librbd = ctypes.CDLL("librados.so.2"), ctypes.CDLL("librbd.so.1")
    cluster, io, image, handle = ctypes.c_void_p(), ctypes.c_void_p(), ctypes.c_void_p(), ctypes.c_uint64()
    assert librados.rados_create(ctypes.byref(cluster), None) == 0
    assert librados.rados_conf_read_file(cluster, None) == 0
    assert librados.rados_connect(cluster) == 0
    assert librados.rados_ioctx_create(cluster, pool.encode(), ctypes.byref(io)) == 0
    assert librbd.rbd_open(io, other.get_name().encode(), ctypes.byref(image), None) == 0
    sizes, called = [], threading.Event()

    @ctypes.CFUNCTYPE(None, ctypes.c_void_p)
    def callback(_):
        size = ctypes.c_uint64()
        librbd.rbd_get_size(image, ctypes.byref(size))
        sizes.append(size.value)
        called.set()

    print("watch", librbd.rbd_update_watch(image, ctypes.byref(handle), callback, None))
    other.resize(3 << 20)
    print("called", called.wait(30), sizes[:1])
    print("unwatch", librbd.rbd_update_unwatch(image, handle))
    other.resize(4 << 20)
    assert librbd.rbd_close(image) == 0
    print("sizes", set(sizes))
    librados.rados_ioctx_destroy(io)
    librados.rados_shutdown(cluster)


def calls(cluster, source, target):
    """Prints the results of the functions of migration."""
    api = rbd.RBD()
    with cluster.open_ioctx(source) as a, cluster.open_ioctx(target) as b:

        def status(io, name):
            return {k: v for k, v in api.migration_status(io, name).items() if not k.endswith("image_id")}

        api.create(a, "called", 2 << 20)
        show("status", status, a, "called")
        show("execute", api.migration_execute, a, "absent")
        show("prepare", api.migration_prepare, a, "called", b, "moved", order=20, stripe_unit=1 << 20, stripe_count=1)
        show("status", status, b, "moved")
        show("status by the source", status, a, "called")
        with rbd.Image(b, "moved") as image:
            print({k: v for k, v in image.migration_source_spec().items() if k != "image_id"})
            print(image.stat()["order"], image.features())
        show("remove", api.remove, b, "moved")
        show("trash", api.trash_move, b, "moved", 0)
        show("commit", api.migration_commit, b, "moved")
        show("abort", api.migration_abort, a, "called")
        show("prepare", api.migration_prepare, a, "called", a, "called")
        for step in api.migration_execute, api.migration_commit:
            told = []
            show("step", step, a, "called", on_progress=lambda done, total, told=told: told.append(done) or 0)
            print("progress", bool(told))
        with rbd.Image(a, "called") as image:
            updates(source, image)
        api.remove(a, "called")


with rados.Rados(conffile="") as connected:
    {"write": write, "calls": calls}[sys.argv[1]](connected, *sys.argv[2:])
