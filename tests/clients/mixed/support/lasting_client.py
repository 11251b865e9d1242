"""A stock client that keeps its connection, an image and a file open. It must run on the Python of Debian 11.

usage: lasting_client.py MON_HOST KEY NAME OTHER...

Each line of the input is `write WORD`, `check WORD` or `quit`, and is answered with `done`. `write` stores the word
in an object, the image and the file of NAME. `check` expects it in those of every other client.
"""

import sys

import cephfs
import rados
import rbd

mon_host, key, name, *others = sys.argv[1:]
cluster = rados.Rados(conf={"mon_host": mon_host, "key": key})
cluster.connect()
pool = cluster.open_ioctx("rbd")
image = rbd.Image(pool, name)
files = cephfs.LibCephFS(rados_inst=cluster)
files.mount()
file = files.open(f"/{name}", "w", 0o644)


def write(data):
    pool.write_full(name, data)
    image.write(data, 0)
    image.flush()
    files.write(file, data, 0)


def check(other, data):
    assert pool.read(other) == data, f"{name} reads the object of {other}"

    with rbd.Image(pool, other, read_only=True) as theirs:
        assert theirs.read(0, len(data)) == data, f"{name} reads the image of {other}"

    handle = files.open(f"/{other}", "r")
    assert files.read(handle, 0, len(data)) == data, f"{name} reads the file of {other}"
    files.close(handle)


for line in iter(sys.stdin.readline, "quit\n"):
    verb, word = line.split()
    if verb == "write":
        write(word.encode())
    else:
        for other in others:
            check(other, word.encode())
    print("done", flush=True)

files.shutdown()
image.close()
cluster.shutdown()
print("done", flush=True)
