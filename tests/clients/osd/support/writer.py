"""Writes objects of 4 KiB and 1 MiB with stock's librados, and notes each acknowledgement.

usage: writer.py write|verify POOL FOLDER
`write` goes on until FOLDER/stop exists. FOLDER/acks gets a line for each write: its number, and its seconds.
`verify` checks that each object holds its last acknowledged write.
"""

import os
import random
import sys
import time
from pathlib import Path

import rados

OBJECTS = 64


def content(number):
    return random.Random(number).randbytes(4096) * (256 if number % 5 == 0 else 1)


def write(pool, folder):
    with open(folder / "acks", "w", buffering=1) as acks:
        number = 0
        while not (folder / "stop").exists():
            start = time.monotonic()
            pool.write_full(f"o{number % OBJECTS}", content(number))
            print(number, round(time.monotonic() - start), file=acks)
            number += 1
            time.sleep(0.05)


def verify(pool, folder):
    count = len((folder / "acks").read_text().splitlines())
    assert count > OBJECTS, count
    for number in range(count - OBJECTS, count):
        assert pool.read(f"o{number % OBJECTS}", 2 << 20) == content(number), f"write {number} is lost"


with rados.Rados(conffile=os.environ["CEPH_CONF"]) as cluster, cluster.open_ioctx(sys.argv[2]) as ioctx:
    {"write": write, "verify": verify}[sys.argv[1]](ioctx, Path(sys.argv[3]))
