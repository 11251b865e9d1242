"""Writes 4 KiB at a time, in turn to 32 objects, and checks each block before it replaces it.

usage: steady_writer.py rados|rbd POOL NAME [FLAGS OF CEPH]
"""

import itertools
import os
import sys
import time

import rados
import rbd

OBJECTS = 32
OBJECT_BYTES = 4 << 20
BLOCK_BYTES = 4096


class Objects:
    def __init__(self, ioctx: rados.Ioctx, name: str) -> None:
        self.ioctx = ioctx
        self.name = name

    def write(self, number: int, block: bytes) -> None:
        self.ioctx.write(f"{self.name}.{number}", block)

    def read(self, number: int) -> bytes:
        return bytes(self.ioctx.read(f"{self.name}.{number}", BLOCK_BYTES))


class Image:
    def __init__(self, ioctx: rados.Ioctx, name: str) -> None:
        rbd.RBD().create(ioctx, name, OBJECTS * OBJECT_BYTES)
        self.image = rbd.Image(ioctx, name)

    def write(self, number: int, block: bytes) -> None:
        self.image.write(block, number * OBJECT_BYTES)
        self.image.flush()

    def read(self, number: int) -> bytes:
        return bytes(self.image.read(number * OBJECT_BYTES, BLOCK_BYTES))


def main(api: str, pool: str, name: str, *flags: str) -> None:
    client = rados.Rados(conffile="")
    client.conf_parse_argv(list(flags))
    client.connect()
    target = (Image if api == "rbd" else Objects)(client.open_ioctx(pool), name)

    written: dict[int, bytes] = {}
    for number in itertools.cycle(range(OBJECTS)):
        if number in written and target.read(number) != written[number]:
            sys.exit(f"wrong bytes in object {number}")

        written[number] = os.urandom(BLOCK_BYTES)
        target.write(number, written[number])
        print("wrote", time.monotonic(), flush=True)
        time.sleep(0.02)


if __name__ == "__main__":
    main(*sys.argv[1:])
