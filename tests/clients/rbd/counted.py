"""Writes that can be told apart, by stock's librbd.

`write IMAGE FILE` goes on from the image's last write until SIGTERM, and keeps the last acknowledged number in FILE.
`check IMAGE` prints the last number, and fails unless the image has exactly the writes up to it.
"""

import os
import signal
import struct
import sys
import time

import rados
import rbd

BLOCK, BLOCKS = 65536, 383


def place(number):
    return number * 67 % BLOCKS * BLOCK


def last(image):
    found = {at: struct.unpack("<Q", image.read(at, 8))[0] for at in range(0, BLOCKS * BLOCK, BLOCK)}
    newest = max(found.values())
    wanted = dict.fromkeys(found, 0) | {place(n): n for n in range(max(1, newest - BLOCKS), newest + 1)}
    wrong = [(at, found[at], wanted[at]) for at in found if found[at] != wanted[at]]
    assert not wrong, f"not the state after write {newest}: {wrong[:5]}"
    return newest


verb, (pool, name) = sys.argv[1], sys.argv[2].split("/")
with rados.Rados(conffile="", conf={"rbd_cache": "false"}) as cluster, cluster.open_ioctx(pool) as io:
    with rbd.Image(io, name, read_only=verb == "check") as image:
        number, stop = last(image), []
        signal.signal(signal.SIGTERM, lambda *_: stop.append(1))
        while verb == "write" and not stop:
            number += 1
            image.write(struct.pack("<Q", number) * 512, place(number))
            with open(sys.argv[3] + ".new", "w") as file:
                file.write(str(number))
            os.replace(sys.argv[3] + ".new", sys.argv[3])
            time.sleep(0.02)
        print(number)
