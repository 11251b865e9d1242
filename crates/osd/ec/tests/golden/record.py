#!/usr/bin/env python3
"""Writes parity.txt: what stock's ceph-erasure-code-tool computes, a line for each profile.

A line has the profile, and the beginning of each parity shard in hex. Data shard i begins with k bytes, all 0 but for
a 1 at offset i, so parity begins with its row of the matrix. 16 bytes of a pattern follow.
"""

import pathlib
import subprocess
import tempfile

UNIT = 4096
SIZES = [(2, 1), (2, 2), (3, 1), (3, 2), (4, 2), (4, 3), (5, 3), (6, 2), (7, 3), (8, 3), (8, 4), (21, 4), (32, 3)]
LARGE = [(3, 6), (12, 5), (121, 6)]
CODES = [("jerasure", "reed_sol_van", SIZES + LARGE), ("isa", "reed_sol_van", SIZES), ("isa", "cauchy", SIZES + LARGE)]


def data_shard(k, i):
    head = [int(at == i) for at in range(k)] + [(37 * i + 101 * at + 200) % 256 for at in range(16)]
    return bytes(head).ljust(UNIT, b"\0")


def record(profile, k, m):
    with tempfile.TemporaryDirectory() as folder:
        path = pathlib.Path(folder, "object")
        path.write_bytes(b"".join(data_shard(k, i) for i in range(k)))
        shards = ",".join(map(str, range(k + m)))
        command = ["ceph-erasure-code-tool", "encode", profile, str(UNIT), shards, path]
        subprocess.run(command, check=True, capture_output=True)
        parity = [path.with_suffix(f".{k + i}").read_bytes()[: k + 16].hex() for i in range(m)]
    return " ".join([profile, *parity]) + "\n"


lines = [
    record(f"plugin={plugin},technique={technique},k={k},m={m}", k, m)
    for plugin, technique, sizes in CODES
    for k, m in sizes
]
pathlib.Path(__file__).with_name("parity.txt").write_text("".join(lines))
