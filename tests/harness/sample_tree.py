"""A tree with all that a file system can hold, and what a reader sees of one."""

import contextlib
import hashlib
import os
import stat
from pathlib import Path
from typing import Any

from harness.cluster import loligo

MIB = 1 << 20
# The last chunk of the file `z/large` has so many bytes, and no other chunk has.
LAST_CHUNK = 1_100_000
POLICIES = ["ceph.quota.max_bytes", "ceph.quota.max_files"]
LAYOUT = ["stripe_unit", "stripe_count", "object_size", "pool", "pool_namespace"]


def write_at(path: Path, offset: int, data: bytes) -> None:
    with open(path, "r+b" if path.exists() else "wb") as file:
        file.seek(offset)
        file.write(data)


def fill(root: Path, small_files: int) -> None:
    """The file system must have the data pool `cold`."""
    odd = root / "odd"
    odd.mkdir()
    for name in [b"latin-\xe9\xff", b'quote"back\\x41', b"new\nline", "schön ☃".encode(), b"n" * 255, b"empty"]:
        (odd / os.fsdecode(name)).write_bytes(name * (name != b"empty"))
    (odd / "link").symlink_to("../z/large")
    os.lchown(odd / "link", 7, 8)
    os.mkfifo(odd / "fifo")
    # ceph-fuse stores larger numbers in another way than Linux's client, which backups follow.
    os.mknod(odd / "device", stat.S_IFCHR | 0o640, os.makedev(0, 5))

    program = odd / "program"
    program.write_bytes(b"#!/bin/sh\n")
    os.chown(program, 1000, 1001)
    program.chmod(0o6751)
    os.setxattr(program, "user.binary", b"\0\xff\n")
    os.utime(program, ns=(1_000_000_000_000_000_007, 1_234_567_890_123_456_789))
    os.link(program, odd / "same")
    os.link(program, root / "same too")

    many = root / "many"
    for n in range(small_files):
        folder = many / str(n % 20)
        folder.mkdir(parents=True, exist_ok=True)
        (folder / str(n)).write_text(f"file {n}\n" * 20)
    os.chown(many, 5, 6)
    many.chmod(0o3775)
    os.setxattr(many, "user.color", b"red")
    os.setxattr(many, "ceph.quota.max_files", b"1000000")

    striped = root / "striped"
    striped.mkdir()
    os.setxattr(striped, "ceph.dir.layout", b"stripe_unit=65536 stripe_count=3 object_size=1048576 pool=cold")
    (striped / "inherits").write_bytes(os.urandom(300_000))
    (striped / "own").touch()
    os.setxattr(striped / "own", "ceph.file.layout.stripe_count", b"2")
    write_at(striped / "own", 0, os.urandom(200_000))

    (root / "z/empty").mkdir(parents=True)
    (root / "z/large").write_bytes(os.urandom(4 * MIB + LAST_CHUNK))
    write_at(root / "z/sparse", 21 * MIB, b"island")
    os.truncate(root / "z/sparse", 40 * MIB)

    os.setxattr(root, "user.of-root", b"1")
    root.chmod(0o751)


def make_subvolume() -> str:
    loligo("ceph fs subvolume create cephfs share --namespace-isolated --size", 64 * MIB)
    loligo("ceph fs subvolume metadata set cephfs share team blue")
    loligo("ceph fs subvolume authorize cephfs share guest")
    return loligo("ceph fs subvolume getpath cephfs share").strip()


def virtual_xattrs(path: Path, is_dir: bool) -> dict[str, bytes]:
    names = [f"ceph.{'dir' if is_dir else 'file'}.layout.{field}" for field in LAYOUT] + POLICIES * is_dir
    found = {}
    for name in names:
        with contextlib.suppress(OSError):
            found[name] = os.getxattr(path, name)
    return found


def describe(root: Path, with_layouts: bool = True) -> dict[str, dict[str, Any]]:
    """By each path below a folder, and the folder itself: what a restore must keep."""
    entries: dict[str, dict[str, Any]] = {}
    first_names: dict[int, str] = {}
    for path in [root, *sorted(root.rglob("*"))]:
        name = str(path.relative_to(root))
        found = path.lstat()
        entry: dict[str, Any] = {"mode": found.st_mode, "owner": (found.st_uid, found.st_gid), "mtime": found.st_mtime_ns}
        entry["inode of"] = first_names.setdefault(found.st_ino, name)
        is_dir = stat.S_ISDIR(found.st_mode)

        if stat.S_ISLNK(found.st_mode):
            entry["target"] = os.readlink(path)
        elif stat.S_ISREG(found.st_mode):
            entry["content"] = hashlib.sha256(path.read_bytes()).hexdigest()
        elif not is_dir:
            entry["device"] = found.st_rdev

        if is_dir or "content" in entry:
            entry["xattrs"] = {key: os.getxattr(path, key) for key in os.listxattr(path) if not key.startswith("ceph.")}
            if with_layouts and not name.startswith("many/"):
                entry["layout"] = virtual_xattrs(path, is_dir)

        entries[name] = entry

    return entries
