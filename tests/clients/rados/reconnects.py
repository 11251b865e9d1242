"""A program that connects for each piece of work, as Cinder and Glance do, gets all back from our library. Usage: POOL"""

import ctypes
import os
import sys

import rados
import rbd

POOL, SIZE, ROUNDS = sys.argv[1], 1 << 20, 20


class MallInfo(ctypes.Structure):
    _fields_ = [
        (name, ctypes.c_size_t)
        for name in "arena ordblks smblks hblks hblkhd usmblks fsmblks uordblks fordblks keepcost".split()
    ]


def usage():
    """Bytes of the heap that are in use, and descriptors."""
    libc = ctypes.CDLL(None)
    libc.mallinfo2.restype = MallInfo
    heap = libc.mallinfo2()
    return heap.uordblks + heap.hblkhd, len(os.listdir("/proc/self/fd"))


def work():
    with rados.Rados(conffile="") as cluster, cluster.open_ioctx(POOL) as pool, rbd.Image(pool, "reconnects") as image:
        image.write(b"x" * SIZE, 0)
        assert image.read(0, SIZE) == b"x" * SIZE


with rados.Rados(conffile="") as cluster, cluster.open_ioctx(POOL) as pool:
    rbd.RBD().create(pool, "reconnects", SIZE)
for _ in range(3):
    work()
before = usage()
for _ in range(ROUNDS):
    work()
grown = [after - first for after, first in zip(usage(), before, strict=True)]
assert grown[0] < ROUNDS * 8192 and grown[1] == 0, f"{ROUNDS} connections left {grown[0]} bytes and {grown[1]} descriptors"
