"""The contents of a saved cluster's file system, iSCSI export and exported PG. LOLIGO is the program to use.

services.py fill DIR      makes them
services.py append DIR    changes the file system, for its journal
services.py show DIR      prints them as JSON
services.py check DIR     compares them with DIR/services.json
"""

import json
import os
import socket
import stat
import struct
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

import cephfs
import rados
from contents import differences, digest, pattern, show_object
from o_http import same, wait

from harness.iscsi_initiator import GOOD, Session

IQN, SECRET = "iqn.2025-01.test:saved", "twelve.bytes"
REGISTER, RESERVE, WRITE_EXCLUSIVE = 0, 1, 1
READ_KEYS, READ_RESERVATION = 0, 1


def loligo(line, stdin=""):
    return subprocess.check_output([os.environ["LOLIGO"], *line.split()], input=stdin, text=True)


def write(fs, path, data):
    fd = fs.open(path, "w", 0o640)
    fs.write(fd, data, 0)
    fs.close(fd)


def fill_fs(fs):
    fs.mkdirs("/a/b", 0o750)
    write(fs, "/a/file", pattern("file", 70_000))
    write(fs, "/a/gone", pattern("gone", 3000))
    fs.setxattr("/a/file", "user.color", b"red", 0)
    fs.setxattr("/a", "ceph.quota.max_files", b"1000", 0)
    fs.link("/a/file", "/a/b/link")
    fs.symlink("../file", "/a/b/symlink")
    fs.chown("/a/b", 1000, 100)
    fs.sync_fs()
    fs.mkdir("/a/.snap/first", 0o755)
    write(fs, "/a/file", pattern("later", 9000))
    fs.unlink("/a/gone")
    fs.sync_fs()
    loligo("ceph fs subvolume create cephfs saved --size 1048576")
    loligo("ceph fs subvolume snapshot create cephfs saved first")
    loligo("ceph tell mds.cephfs:0 flush journal")


def show_path(fs, path):
    about = fs.lstat(path)
    shown = {"mode": oct(about.st_mode), "owner": [about.st_uid, about.st_gid], "inode": about.st_ino}
    if stat.S_ISLNK(about.st_mode):
        return shown | {"target": fs.readlink(path, 100).decode()}
    if stat.S_ISREG(about.st_mode):
        fd = fs.open(path, "r")
        data = fs.read(fd, 0, 1 << 20)
        fs.close(fd)
        return shown | {"data": digest(data), "links": about.st_nlink}
    with fs.opendir(path) as folder:
        names = sorted({entry.d_name.decode() for entry in iter(folder.readdir, None)} - {".", ".."})
    return shown | {"names": names, "entries": [show_path(fs, f"{path}/{name}") for name in names]}


def show_fs(fs):
    return {
        "tree": show_path(fs, "/a"),
        "snapshot": show_path(fs, "/a/.snap/first"),
        "xattrs": [fs.getxattr("/a/file", "user.color").decode(), fs.getxattr("/a", "ceph.quota.max_files").decode()],
        "subvolume": {key: json.loads(loligo("ceph fs subvolume info cephfs saved"))[key] for key in ["path", "bytes_quota"]},
        "subvolume snapshots": json.loads(loligo("ceph fs subvolume snapshot ls cephfs saved")),
    }


@contextmanager
def session(folder):
    """A login at a gateway that runs meanwhile."""
    port, log = 13260, folder / "log/iscsi.log"
    with open(log, "w") as out:
        gateway = subprocess.Popen([os.environ["LOLIGO"], "iscsi", "serve", "--listen", f"127.0.0.1:{port}"], stderr=out)
    try:
        wait("the gateway", lambda: gateway.poll() is not None or "the gateway serves" in log.read_text(), True)
        socket.setdefaulttimeout(120)
        yield Session(port, isid=b"\x80saved").login(IQN, "saved", SECRET)
    finally:
        gateway.terminate()
        gateway.wait()


def fill_iscsi(folder):
    loligo("ceph osd pool create iscsi 1")
    loligo("rbd pool init iscsi")
    loligo("rbd create data/exported --size 1M")
    loligo(f"iscsi export add {IQN} data/exported")
    loligo(f"iscsi login add {IQN} saved --secret-file -", SECRET)
    with session(folder) as disk:
        same(disk.write(3, pattern("block", 1024)), GOOD)
        same([disk.reserve_out(REGISTER, new_key=7), disk.reserve_out(RESERVE, WRITE_EXCLUSIVE, key=7)], [GOOD, GOOD])


def show_iscsi(folder):
    with session(folder) as disk:
        keys, reservation = (disk.command(struct.pack(">BB5xH", 0x5E, n, 64), length=64) for n in (READ_KEYS, READ_RESERVATION))
        serial = disk.command(b"\x12\x01\x80\x00\x40", length=64)
        same([keys[0], reservation[0], serial[0]], [GOOD] * 3)
        data = digest(disk.read(0, 8))
        return {"data": data, "keys": keys[1].hex(), "reservation": reservation[1].hex(), "serial": serial[1].hex()}


def fill_pg(cluster):
    loligo("ceph osd pool create exported 1 --autoscale-mode off")
    loligo("ceph osd pool application enable exported saved")
    with cluster.open_ioctx("exported") as pool:
        pool.write_full("object", pattern("before", 70_000))
        pool.create_snap("first")
        pool.write("object", b"after", 5000)
        pool.set_xattr("object", "color", b"green")
        with rados.WriteOpCtx() as op:
            pool.set_omap(op, ("key",), (b"value",))
            pool.operate_write_op(op, "object")


def show_pg(cluster):
    with cluster.open_ioctx("exported") as pool:
        head = show_object(pool, "object")
        pool.set_read(pool.lookup_snap("first").snap_id)
        return {"head": head, "snapshot": digest(pool.read("object", 1 << 20))}


def main(action, folder):
    with rados.Rados(conffile=str(folder / "ceph.conf")) as cluster, cephfs.LibCephFS(rados_inst=cluster) as fs:

        def show():
            return {"fs": show_fs(fs), "iscsi": show_iscsi(folder), "pg": show_pg(cluster)}

        match action:
            case "fill":
                fill_fs(fs)
                fill_iscsi(folder)
                fill_pg(cluster)
            case "append":
                write(fs, "/a/b/new", pattern("journal", 5000))
                fs.rename("/a/b/new", "/a/in-the-journal")
                fs.sync_fs()
            case "show":
                print(json.dumps(show(), indent=1))
            case "check":
                same(differences(json.loads((folder / "services.json").read_text()), show()), [])
            case _:
                sys.exit(__doc__)


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))
