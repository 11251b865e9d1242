"""Snapshots, locks and quotas hold across two mounts of ceph-fuse, and when another MDS takes over."""

import errno
import fcntl
import os
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from harness.cluster import loligo
from harness.file_system import DATA_POOL, FILE_SYSTEM, fail_over
from harness.lockstep import paused
from harness.process import refused
from harness.wait import LIMIT_SECONDS, wait_for, wait_until

VERSIONS = {
    "1": ["a/.snap/one/moved", "a/.snap/one/dir/below", "a/.snap/one/linked", "a/.snap/one/deleted"],
    "2": ["b/.snap/two/moved", "b/.snap/two/dir/below", "b/.snap/two/link"],
    "3": ["b/moved", "b/dir/below", "b/link"],
}


@pytest.fixture
def x(mounts, name):
    """A new folder."""
    folder = mounts.mount("x") / name
    folder.mkdir()
    return folder


@pytest.fixture
def y(mounts, x):
    """The same folder, on another mount."""
    return mounts.mount("y") / x.name


def overwrite(folder, text):
    for path in VERSIONS["3"]:
        # Without a truncation, so that the OSDs alone must keep the old bytes.
        with open(folder / path, "r+b", buffering=0) as file:
            file.write(text.encode())
            os.fsync(file)


def make_versions(x, y):
    (x / "a/dir").mkdir(parents=True)
    (x / "b").mkdir()
    for path in "moved", "dir/below", "linked", "deleted":
        (x / "a" / path).write_text("1")
    os.link(x / "a/linked", x / "b/link")
    (x / "a/.snap/one").mkdir()

    (x / "a/moved").rename(x / "b/moved")
    (x / "a/dir").rename(x / "b/dir")
    (x / "a/deleted").unlink()
    (x / "a/linked").unlink()
    overwrite(y, "2")
    (y / "b/.snap/two").mkdir()

    overwrite(x, "3")


def check_versions(folder):
    for text, paths in VERSIONS.items():
        for path in paths:
            assert (folder / path).read_text() == text, path


def test_snapshots_keep_data_through_renames_and_hard_links(x, y):
    make_versions(x, y)

    check_versions(y)
    refused(1, "Read-only", "touch", y / "a/.snap/one/new")


def test_snapshots_outlast_a_failover_and_their_deletion_frees_all_objects(cluster, mounts, x, y):
    make_versions(x, y)
    (x / "empty").touch()
    files = [x / path for path in [*VERSIONS["3"], "a/.snap/one/deleted", "empty"]]
    # In a snapshot, ceph-fuse puts a tag above the 48 bits of the inode's number.
    inodes = {f"{file.stat().st_ino % (1 << 48):x}" for file in files}

    def objects():
        return [name for name in loligo("rados ls -p", DATA_POOL).split() if name.split(".")[0] in inodes]

    fail_over(cluster)
    check_versions(x)
    assert len(objects()) >= 4

    (x / "a/.snap/one").rmdir()
    (x / "b/.snap/two").rmdir()
    shutil.rmtree(x)
    mounts.unmount(x.parent)
    mounts.unmount(y.parent)
    wait_for("the files' objects to go", objects, [])


def test_a_lock_holds_through_a_failover(cluster, background, x, y):
    with open(x / "lock", "w") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        refused(1, r"\A\Z", "flock -n", y / "lock", "true")

        fail_over(cluster)
        refused(1, r"\A\Z", "flock -n", y / "lock", "true")
        waiter = background.start("waiter", "flock", y / "lock", "true")

    assert waiter.wait(LIMIT_SECONDS) == 0


def test_a_key_for_one_directory_keeps_to_its_quota(cluster, mounts, name, x, y):
    (x / "deep").mkdir()
    os.setxattr(x, "ceph.quota.max_files", b"10")
    Path("keyring").write_text(cluster.ceph("fs authorize", FILE_SYSTEM, f"client.{name}", f"/{name}", "rw"))
    home = mounts.mount("home", "--id", name, "--keyring", "keyring", "-r", f"/{name}")

    with pytest.raises(PermissionError, match="Permission denied"):
        os.setxattr(home, "ceph.quota.max_files", b"0")
    with pytest.raises(PermissionError, match="Permission denied"):
        (home / ".snap/s").mkdir()

    for number in range(8):
        (home / f"deep/{number}").touch()

    def add_file():
        try:
            (y / "deep" / os.urandom(8).hex()).touch()
        except OSError as error:
            return error.errno

    wait_for("the quota to hold on another mount", add_file, errno.EDQUOT)


def test_a_snapshot_returns_only_when_its_writers_have_heard_of_it(cluster, mounts, x, y):
    # Another process has the file open: each child of this one would close it, and so wait for the paused mount.
    command = ["dd", f"of={y / 'file'}", "bs=100", "status=none"]
    (y / "file").touch()
    with ThreadPoolExecutor() as pool, subprocess.Popen(command, stdin=subprocess.PIPE, bufsize=0) as writer:
        writer.stdin.write(b"before")
        wait_for("the first write", lambda: (y / "file").stat().st_size, len("before"))
        with paused(mounts.clients[y.parent].pid):
            taken = pool.submit((x / ".snap/s").mkdir)

            def waits():
                assert not taken.done()
                return "acknowledge a snapshot" in loligo("ceph tell", f"mds.{FILE_SYSTEM}:0", "ops")

            wait_until("the MDS to wait for the writer", waits)

        taken.result(LIMIT_SECONDS)
        writer.stdin.write(b", after")

    assert (x / ".snap/s/file").read_text() == "before"
