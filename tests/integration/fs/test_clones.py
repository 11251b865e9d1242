"""A clone of a subvolume's snapshot equals that snapshot, in its top folder as in all entries."""

import os
import struct
from pathlib import Path

from harness import sample_tree
from harness.cluster import Cluster
from harness.file_system import FILE_SYSTEM, Mounts
from harness.wait import wait_for

NO_ID = 0xFFFFFFFF
# The owner, the owning group, the group 2000, the mask and the others: each with its tag, permissions and id.
ACL_ENTRIES = [(0x01, 7, NO_ID), (0x04, 5, NO_ID), (0x08, 7, 2000), (0x10, 7, NO_ID), (0x20, 0, NO_ID)]
ACL = struct.pack("<I", 2) + b"".join(struct.pack("<HHI", *entry) for entry in ACL_ENTRIES)


def decorate(folder: Path, stripe_count: int) -> None:
    os.setxattr(folder, "ceph.dir.layout", f"stripe_unit=65536 stripe_count={stripe_count} object_size=131072".encode())
    os.setxattr(folder, "ceph.quota.max_files", b"1000")
    os.setxattr(folder, "user.binary", b"\0\xff")
    os.setxattr(folder, "system.posix_acl_access", ACL)
    os.setxattr(folder, "system.posix_acl_default", ACL)

    (folder / "inherits").write_bytes(os.urandom(300_000))
    (folder / "own").touch()
    os.setxattr(folder / "own", "ceph.file.layout.stripe_count", b"5")
    sample_tree.write_at(folder / "own", 0, os.urandom(200_000))
    os.chown(folder, 5, 6)


def test_a_clone_equals_its_snapshot(cluster: Cluster, mounts: Mounts, name: str) -> None:
    root = mounts.mount("x", "--client_acl_type=posix_acl", "--fuse_default_permissions=0")

    def path_of(subvolume: str) -> Path:
        return root / cluster.ceph("fs subvolume getpath", FILE_SYSTEM, subvolume).strip().lstrip("/")

    cluster.ceph("fs subvolume create", FILE_SYSTEM, name)
    source = path_of(name)
    (source / "inner").mkdir()
    decorate(source, 2)
    decorate(source / "inner", 3)
    os.link(source / "own", source / "inner/link")
    expected = sample_tree.describe(source)
    assert expected["."]["xattrs"]["system.posix_acl_default"] == ACL

    clone = f"{name}-clone"
    cluster.ceph("fs subvolume snapshot create", FILE_SYSTEM, name, "nightly")
    cluster.ceph("fs subvolume snapshot clone", FILE_SYSTEM, name, "nightly", clone)
    wait_for("the clone's state", lambda: cluster.query("fs clone status", FILE_SYSTEM, clone)["status"]["state"], "complete")
    assert sample_tree.describe(path_of(clone)) == expected
