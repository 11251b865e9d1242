"""The loads of the cases: `load.py ACTION ARGUMENT...` calls the function of that name.

Those that run in the background create the file `ready`, and go on until the file `proceed` exists.
"""

import fcntl
import os
import resource
import sys
import time
from pathlib import Path


def pause(ready, proceed):
    Path(ready).touch()
    while not os.path.exists(proceed):
        if not os.path.exists(ready):
            sys.exit("the case has ended")
        time.sleep(0.1)


def names(count):
    return [f"f{n}" for n in range(int(count))]


def content(name):
    return f"the content of {name}\n".encode()


def create(folder, count):
    for name in names(count):
        os.mknod(f"{folder}/{name}")


def stat(folder, count):
    """Each file is listed once, and is there."""
    assert sorted(os.listdir(folder)) == sorted(names(count))
    for name in names(count):
        os.stat(f"{folder}/{name}")


def write(folder, count):
    for name in names(count):
        Path(folder, name).write_bytes(content(name))


def link(source, target, count):
    for name in names(count):
        os.link(f"{source}/{name}", f"{target}/{name}")


def verify(folder, count):
    """The folder has what `write` wrote, with one link each."""
    assert sorted(os.listdir(folder)) == sorted(names(count))
    for name in names(count):
        path = Path(folder, name)
        assert (path.read_bytes(), path.stat().st_nlink) == (content(name), 1), path


def keep_open(source, path, ready, proceed):
    """Copies a file and keeps it open. After the pause it overwrites the first bytes."""
    fd = os.open(path, os.O_CREAT | os.O_RDWR)
    data = Path(source).read_bytes()
    assert os.write(fd, data) == len(data)
    os.fsync(fd)
    pause(ready, proceed)
    os.pwrite(fd, b"woken", 0)
    os.fsync(fd)


def hold(folder, count, ready, proceed):
    """Pins each file in the client's cache, and locks the first."""
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    # A process may hold only so many, so each hands the rest to a child.
    rest, child = names(count), 0
    while True:
        pinned = [os.open(f"{folder}/{name}", os.O_PATH) for name in rest[: limit - 100]]
        rest = rest[len(pinned) :]
        if not rest or (child := os.fork()):
            break
        for fd in pinned:
            os.close(fd)
    if child:
        assert os.waitpid(child, 0)[1] == 0
    else:
        fcntl.flock(os.open(f"{folder}/f0", os.O_RDWR), fcntl.LOCK_EX)
        pause(ready, proceed)
    for fd in pinned:
        os.fstat(fd)


def churn(folder, ready, proceed):
    """Creates and renames files, and prints their names when the folder is synced."""
    fd = os.open(folder, os.O_RDONLY)
    Path(ready).touch()
    done = 0
    while not os.path.exists(proceed):
        batch = [f"f{done + n}" for n in range(100)]
        for name in batch:
            os.mknod(f"{folder}/{name}.new")
            os.rename(f"{folder}/{name}.new", f"{folder}/{name}")
        os.fsync(fd)
        print("\n".join(batch), flush=True)
        done += len(batch)


globals()[sys.argv[1]](*sys.argv[2:])
