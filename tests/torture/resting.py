#!/usr/bin/python3
"""Objects that are written once and then rest, in every PG. Kills and recovery of their neighbours must not touch them.

usage: resting.py write | check        The pool comes from the environment (POOL).
"""
import os, sys
import rados

OBJECTS = 200
# `rbd rm` sets this flag of librados. It must not cause ENOSPC where OSDs only have not spoken of their room yet.
FULL_TRY = 64


def content(n):
    """Bytes and omap. Every second object has an omap alone, as the directory of a pool's images has."""
    return f"bytes of {n}".encode() * (n % 2), {f"key{k}": f"{n}/{k}".encode() for k in range(1 + n % 3)}


def write(io):
    for n in range(OBJECTS):
        data, omap = content(n)
        with rados.WriteOpCtx() as op:
            if data:
                op.write_full(data)
            io.set_omap(op, tuple(omap), tuple(omap.values()))
            io.operate_write_op(op, f"resting{n}", flags=FULL_TRY)
    # This change is larger than all room that an OSD promises in advance.
    with rados.WriteOpCtx() as op:
        op.write_full(bytes(40 << 20))
        io.operate_write_op(op, "large", flags=FULL_TRY)
    io.remove_object("large")
    check_directory(io)


def read(io, n):
    try:
        with rados.ReadOpCtx() as op:
            pairs, _ = io.get_omap_vals_by_keys(op, ("key0", "key1", "key2"))
            io.operate_read_op(op, f"resting{n}")
            return io.read(f"resting{n}"), dict(pairs)
    except rados.ObjectNotFound:
        return None


def check_directory(io):
    """The failure tells whether the object is gone, its pairs, or only the way to one key."""
    with rados.ReadOpCtx() as op:
        listed, _ = io.get_omap_vals(op, "", "", 10)
        asked, _ = io.get_omap_vals_by_keys(op, ("name_rolling",))
        io.operate_read_op(op, "rbd_directory")
        listed, asked = dict(listed), dict(asked)
    if "name_rolling" not in listed or not asked:
        sys.exit(f"rbd_directory has lost the image: it lists {listed}, and by key it gives {asked}")


def check(io):
    wrong = [f"resting{n}: found {got}, not {content(n)}" for n in range(OBJECTS) if (got := read(io, n)) != content(n)]
    if wrong:
        sys.exit("\n".join(wrong))
    check_directory(io)


if sys.argv[1:] not in (["write"], ["check"]):
    sys.exit(__doc__)
with rados.Rados(conffile=os.environ["CEPH_CONF"]) as cluster, cluster.open_ioctx(os.environ["POOL"]) as pool:
    {"write": write, "check": check}[sys.argv[1]](pool)
