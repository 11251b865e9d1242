"""Fills, changes and describes the file system `fs` and the plain pools, by Ceph's own libraries.

Usage: files.py fill | change ROUND | churn FILE | describe | fold-case | unfold-case
"""

import hashlib
import itertools
import os
import random
import stat
import sys
import time

import cephfs
import rados

MIB = 1 << 20
# It has pool snapshots; self-managed ones; an erasure code without overwrites.
NAMED, MANAGED, APPENDED = "named", "managed", "appended"
VXATTRS = (
    "ceph.quota.max_bytes",
    "ceph.quota.max_files",
    "ceph.dir.layout",
    "ceph.file.layout",
)

cluster = rados.Rados(conffile="")
cluster.connect()
rng = random.Random(" ".join(sys.argv[1:]))


def mount():
    fs = cephfs.LibCephFS(rados_inst=cluster)
    fs.mount(filesystem_name="fs")
    return fs


def write(fs, path, size, offset=0):
    fd = fs.open(path, os.O_CREAT | os.O_WRONLY, 0o640)
    if size:
        fs.write(fd, rng.randbytes(size), offset)
    fs.close(fd)


def snapshot(fs, directory, name):
    fs.sync_fs()
    fs.mkdir(f"{directory}/.snap/{name}", 0o755)


def fill_file_system(fs):
    for directory in ("/a/b/c", "/fast", "/coded", "/a/many", "/work"):
        fs.mkdirs(directory, 0o755)
    fs.setxattr("/fast", "ceph.dir.layout.pool", b"fs.fast", 0)
    fs.setxattr("/fast", "ceph.dir.layout.pool_namespace", b"space", 0)
    striped = b"stripe_unit=65536 stripe_count=3 object_size=1048576 pool=fs.coded"
    fs.setxattr("/coded", "ceph.dir.layout", striped, 0)
    fs.setxattr("/a", "ceph.quota.max_bytes", b"1000000000", 0)

    for directory in ("/a", "/a/b/c", "/fast", "/coded"):
        write(fs, f"{directory}/file", 300_000)
        write(fs, f"{directory}/sparse", 5000, 9 * MIB)
        write(fs, f"{directory}/cut", 100_000)
        write(fs, f"{directory}/round0", 1000)
    for number in range(150):
        write(fs, f"/a/many/{number}", number)

    # It remembers its former pool.
    write(fs, "/a/relocated", 0)
    fs.setxattr("/a/relocated", "ceph.file.layout.pool", b"fs.fast", 0)
    write(fs, "/a/relocated", 1000)

    fs.link("/a/file", "/fast/link")
    fs.symlink("b/c/file", "/a/symlink")
    fs.setxattr("/a/file", "user.colour", b"green", 0)
    snapshot(fs, "", "round0")


def change_file_system(fs, number):
    for directory in ("/a", "/a/b/c", "/fast", "/coded"):
        write(fs, f"{directory}/file", 10_000, rng.randrange(400_000))
        # The OSDs must know of this truncation, or they would repeat it.
        fs.truncate(f"{directory}/cut", 10 * number)
        write(fs, f"{directory}/cut", 50_000, 20)
        fs.unlink(f"{directory}/round{number - 1}")
        write(fs, f"{directory}/round{number}", 1000)

    snapshot(fs, "/a/b", f"nested{number}")
    write(fs, "/a/b/c/sparse", 1000, number * MIB)
    fs.rename(f"/a/many/{number}", f"/a/b/moved{number}")
    fs.chmod("/a/b", 0o700 + number)
    snapshot(fs, "", f"round{number}")
    if number >= 2:
        fs.rmdir(f"/.snap/round{number - 1}")
    write(fs, "/coded/file", 100, 70_000)


def self_managed_snaps(pool):
    try:
        return [int(snap) for snap in pool.read("snaps").split()]
    except rados.ObjectNotFound:
        return []


def change_objects(pool, number):
    for namespace, locator in (("", ""), ("space", ""), ("", "locator")):
        pool.set_namespace(namespace)
        pool.set_locator_key(locator)
        pool.write("kept", rng.randbytes(3000), rng.randrange(5 * MIB))
        pool.set_xattr("kept", f"round{number}", b"x")
        with rados.WriteOpCtx() as op:
            keys = tuple(f"{number}.{key}" for key in range(600))
            pool.set_omap(op, keys, (b"value",) * len(keys))
            pool.operate_write_op(op, "kept")

        pool.write_full(f"round{number}", rng.randbytes(1000))
        if number > 0:
            pool.remove_object(f"round{number - 1}")
    pool.set_locator_key("")


def change_pools(number):
    with cluster.open_ioctx(NAMED) as pool:
        change_objects(pool, number)
        pool.create_snap(f"round{number}")
        if number > 0:
            pool.remove_snap("latest")
        pool.create_snap("latest")

    with cluster.open_ioctx(MANAGED) as pool:
        snaps = self_managed_snaps(pool)
        if snaps:
            pool.set_self_managed_snap_write(snaps)
        change_objects(pool, number)
        if len(snaps) > 1:
            pool.remove_self_managed_snap(snaps.pop())
        snaps.append(pool.create_self_managed_snap())
        pool.write_full("snaps", " ".join(map(str, snaps)).encode())

    with cluster.open_ioctx(APPENDED) as pool:
        pool.write_full("replaced", rng.randbytes(2 * MIB + 1000 - number))
        pool.create_snap(f"round{number}")


def names_in(fs, path):
    directory = fs.opendir(path)
    entries = iter(lambda: fs.readdir(directory), None)
    names = sorted(entry.d_name.decode() for entry in entries)
    fs.closedir(directory)
    return [name for name in names if name not in (".", "..")]


def xattrs_of(fs, path):
    stored = fs.listxattr(path)[1].decode().split("\0")
    for name in sorted({*stored, *VXATTRS} - {""}):
        try:
            yield name, fs.getxattr(path, name)
        except cephfs.NoData:
            continue


def describe_tree(fs, path, is_snapshot):
    status = fs.lstat(path or "/")
    facts = [path, status.st_ino, oct(status.st_mode), status.st_mtime]
    if stat.S_ISLNK(status.st_mode):
        print(*facts, fs.readlink(path, 100))
        return

    facts.extend(xattrs_of(fs, path or "/"))
    if stat.S_ISREG(status.st_mode):
        fd = fs.open(path, os.O_RDONLY)
        data = fs.read(fd, 0, status.st_size + 1)
        fs.close(fd)
        print(*facts, status.st_nlink, len(data), hashlib.sha256(data).hexdigest())
        return

    print(*facts)
    for name in names_in(fs, path or "/"):
        describe_tree(fs, f"{path}/{name}", is_snapshot)
    if not is_snapshot:
        for name in names_in(fs, f"{path}/.snap"):
            if not name.startswith("_"):
                describe_tree(fs, f"{path}/.snap/{name}", True)


def omap_of(pool, name):
    pairs = []
    while True:
        with rados.ReadOpCtx() as op:
            page, _ = pool.get_omap_vals(op, pairs[-1][0] if pairs else "", "", 1000)
            pool.operate_read_op(op, name)
            page = list(page)
        if not page:
            return pairs
        pairs.extend(page)


def describe_pool(name):
    with cluster.open_ioctx(name) as pool:
        snaps = [(snap.snap_id, snap.name) for snap in pool.list_snaps()]
        snaps += [(snap, "") for snap in self_managed_snaps(pool)]
        pool.set_namespace(rados.LIBRADOS_ALL_NSPACES)
        listing = pool.list_objects()
        objects = sorted((o.nspace or "", o.locator_key or "", o.key) for o in listing)

        for snap, snap_name in [*snaps, (rados.LIBRADOS_SNAP_HEAD, "head")]:
            pool.set_read(snap)
            for namespace, locator, key in objects:
                pool.set_namespace(namespace)
                pool.set_locator_key(locator)
                try:
                    size, mtime = pool.stat(key)
                except rados.ObjectNotFound:
                    continue
                xattrs = sorted(pool.get_xattrs(key))
                contents = repr((xattrs, omap_of(pool, key))).encode()
                digest = hashlib.sha256(pool.read(key, size) + contents).hexdigest()
                place = (name, snap, snap_name, namespace, locator, key)
                print(*place, size, time.mktime(mtime), digest)


def main(command, argument=""):
    fs = mount()
    if command == "fill":
        fill_file_system(fs)
        change_pools(0)
    elif command == "change":
        change_file_system(fs, int(argument))
        change_pools(int(argument))
    elif command == "describe":
        describe_tree(fs, "", False)
        for pool in (NAMED, MANAGED, APPENDED):
            describe_pool(pool)
    elif command == "churn":
        # It stays mounted, and writes, until that file is removed.
        for turn in itertools.takewhile(lambda _: os.path.exists(argument), itertools.count()):
            write(fs, f"/work/{turn % 7}", 20_000, rng.randrange(50_000))
            fs.sync_fs()
            print(turn, flush=True)
            time.sleep(0.3)
    elif command == "fold-case":
        fs.mkdir("/folded", 0o755)
        fs.setxattr("/folded", "ceph.dir.casesensitive", b"0", 0)
    elif command == "unfold-case":
        fs.removexattr("/folded", "ceph.dir.charmap")
    fs.shutdown()


if __name__ == "__main__":
    main(*sys.argv[1:])
