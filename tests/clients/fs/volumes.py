"""The steps of volumes.sh, by name. The script kills daemons between them."""

import errno
import os
import re
import stat
import sys

import cephfs
from support.volume_commands import (
    ADMIN,
    await_clone,
    await_purges,
    clone_state,
    connect,
    fs,
    mon,
    mount,
    names,
    read,
    send,
    set_option,
    tree,
    wait,
    write,
)

CSI = {"group_name": "csi"}
MIB = 1 << 20


def refused(code, text, words, **arguments):
    answer = send(words, **arguments)
    assert answer[0] == code and text in answer[2], (words, arguments, answer)


def fails(call, *arguments):
    try:
        call(*arguments)
    except cephfs.Error:
        return True
    return False


def data_objects():
    with ADMIN.open_ioctx("data") as pool:
        pool.set_namespace("\x01")
        return [o.key for o in pool.list_objects() if not o.key.endswith(".00000000")]


def fill(client, root):
    """All kinds of inodes, holes, stripes, a truncation, odd names, and a directory of several pages."""
    client.mkdirs(f"{root}/a/b/c", 0o750)
    write(client, f"{root}/a/large", os.urandom(9 * MIB + 1))
    write(client, f"{root}/a/sparse", b"end", 13 * MIB)
    write(client, f"{root}/a/cut", os.urandom(5 * MIB))
    client.truncate(f"{root}/a/cut", 1000)
    client.truncate(f"{root}/a/cut", 2 * MIB)
    client.mknod(f"{root}/a/striped", stat.S_IFREG | 0o600)
    client.setxattr(f"{root}/a/striped", "ceph.file.layout", b"stripe_unit=65536 stripe_count=3 object_size=131072", 0)
    write(client, f"{root}/a/striped", os.urandom(MIB + 5))
    write(client, f"{root}/a/b/".encode() + b"\xff\n odd", b"odd")
    client.mknod(f"{root}/a/b/empty", stat.S_IFREG | 0o644)
    client.mknod(f"{root}/a/b/pipe", stat.S_IFIFO | 0o644)
    client.symlink("/etc/passwd", f"{root}/a/link")
    client.link(f"{root}/a/large", f"{root}/a/b/hard")
    client.chown(f"{root}/a/sparse", 7, 8)
    client.chmod(f"{root}/a/sparse", 0o4755)
    client.setxattr(f"{root}/a/large", "user.file", b"\0one", 0)
    client.setxattr(f"{root}/a/b", "user.dir", b"two", 0)
    for i in range(300):
        write(client, f"{root}/a/b/c/{i}", b"%d" % i, sync=False)
    client.sync_fs()


def csi():
    """A volume's life with ceph-csi: snapshot, clone, removal with retained snapshots, restore."""
    assert fs("volume ls") == [{"name": "cephfs"}]
    fs("subvolumegroup create", **CSI)
    pv = {"sub_name": "pv", **CSI}
    for _ in range(2):
        fs("subvolume create", size=100 * MIB, mode="777", **pv)
    fs("subvolume metadata set", key_name="csi.storage.k8s.io/pv/name", value="100% mine", **pv)
    assert fs("subvolume metadata ls", **pv) == {"csi.storage.k8s.io/pv/name": "100% mine"}
    root, client = fs("subvolume getpath", **pv), mount()
    fill(client, root)
    # The snapshot has this, though it is still in the writer's buffers.
    unflushed = client.open(f"{root}/unflushed", os.O_WRONLY | os.O_CREAT, 0o644)
    client.write(unflushed, b"before", 0)
    fs("subvolume snapshot create", snap_name="s", **pv)
    # The writer learns of it by a message, which comes before this request's reply.
    base, data = root.rsplit("/", 1)
    client.stat(f"{base}/.snap/s")
    client.write(unflushed, b"and after", 0)
    client.unlink(f"{root}/a/sparse")
    fs("subvolume snapshot clone", snap_name="s", target_sub_name="copy", target_group_name="csi", **pv)
    await_clone("copy", **CSI)
    client.close(unflushed)

    snapshot_path = f"{base}/.snap/s/{data}"
    assert fs("subvolume snapshot getpath", snap_name="s", **pv) == snapshot_path
    refused(errno.ENOENT, "does not exist", "subvolume snapshot getpath", snap_name="none", **pv)

    snapshot = tree(client, snapshot_path)
    info = fs("subvolume info", sub_name="copy", **CSI)
    copy = tree(client, info["path"])
    assert copy == snapshot, [(name, entry, copy.get(name)) for name, entry in snapshot.items() if copy.get(name) != entry]
    assert len(copy) > 310 and read(client, f"{info['path']}/unflushed") == b"before"
    assert (info["type"], info["bytes_quota"], info["mode"]) == ("clone", 100 * MIB, 0o40777), info
    sparse = client.stat(f"{info['path']}/a/sparse").st_ino
    assert [name for name in data_objects() if name.startswith(f"{sparse:x}.")] == [f"{sparse:x}.00000003"]
    refused(errno.EINVAL, "would be lesser than", "subvolume resize", new_size="1000", no_shrink=True, **pv)
    assert fs("subvolume resize", new_size=str(200 * MIB), **pv)[1] == {"bytes_quota": 200 * MIB}

    refused(errno.ENOTEMPTY, "has snapshots", "subvolume rm", **pv)
    fs("subvolume rm", retain_snapshots=True, **pv)
    await_purges()
    assert fs("subvolume info", **pv)["state"] == "snapshot-retained"
    assert names(client, base) == [b".meta", b".trash"] and names(client, f"{base}/.trash") == []
    fs("subvolume snapshot clone", snap_name="s", target_sub_name="pv", target_group_name="csi", **pv)
    await_clone("pv", **CSI)
    assert tree(client, fs("subvolume getpath", **pv)) == snapshot
    # The snapshot still leads to the former data, beside a namesake and without one.
    assert fs("subvolume snapshot getpath", snap_name="s", **pv) == snapshot_path
    fs("subvolume rm", retain_snapshots=True, **pv)
    assert fs("subvolume snapshot getpath", snap_name="s", **pv) == snapshot_path
    wait("the snapshot is free", lambda: send("subvolume snapshot rm", snap_name="s", **pv)[0] == 0)
    wait("the last snapshot takes the subvolume along", lambda: fs("subvolume ls", **CSI) == [{"name": "copy"}])
    fs("subvolume snapshot create", snap_name="s", sub_name="copy", **CSI)
    client.shutdown()


def manila():
    """Two shares in namespaces of their own. A tenant reaches only its own, and only until it is evicted."""
    for share in ("one", "two"):
        fs("subvolume create", sub_name=share, size=MIB, namespace_isolated=True)
    one, two = (fs("subvolume getpath", sub_name=share) for share in ("one", "two"))
    alice = {"sub_name": "one", "auth_id": "alice"}
    key = fs("subvolume authorize", access_level="rw", tenant_id="t", **alice)
    assert fs("subvolume authorized_list", sub_name="one") == [{"alice": "rw"}]
    refused(errno.EPERM, "already in use", "subvolume authorize", sub_name="two", auth_id="alice", tenant_id="u")
    client = mount(one, "alice", key)
    write(client, "/file", b"hers")
    assert fails(mount, two, "alice", key)
    with ADMIN.open_ioctx("data") as pool:
        pool.set_namespace("fsvolumens_one")
        assert pool.read(f"{client.stat('/file').st_ino:x}.00000000") == b"hers"
    before = len(mon("osd dump")["blocklist"])
    fs("subvolume evict", sub_name="two", auth_id="alice")
    write(client, "/still", b"here")
    fs("subvolume deauthorize", **alice)
    fs("subvolume evict", **alice)
    wait("the client is shut out", lambda: len(mon("osd dump")["blocklist"]) == before + 1)
    assert fs("subvolume authorized_list", sub_name="one") == []
    assert "client.alice" not in [user["entity"] for user in mon("auth ls")["auth_dump"]]
    fs("subvolume rm", sub_name="two")
    refused(errno.ENOENT, "does not exist", "subvolume getpath", sub_name="two")


def refusals():
    """No name leads out of its place or into a user's rights, and a reader changes nothing."""
    for name in ("..", "../_index", "a, allow *", "a\n[GLOBAL]"):
        refused(errno.EINVAL, "name", "subvolume create", sub_name=name)
        refused(errno.EINVAL, "name", "subvolumegroup create", group_name=name)
    refused(errno.EINVAL, "name", "subvolume rm", sub_name="../csi")
    one = {"sub_name": "one"}
    refused(errno.EINVAL, "cannot hold", "subvolume metadata set", key_name="a\n[GLOBAL]\npath", value="/", **one)
    refused(errno.EINVAL, "access level", "subvolume authorize", auth_id="b", access_level="*", **one)
    refused(errno.EINVAL, "name", "subvolume evict", auth_id="", **one)
    for user in ("admin", "mgr_volumes"):
        refused(errno.EPERM, "Not allowed", "subvolume authorize", auth_id=user, tenant_id="t", allow_existing_id=True, **one)
    refused(errno.EINVAL, "invalid pool layout", "subvolume create", sub_name="half", pool_layout="meta")
    assert fs("subvolume ls") == [{"name": "one"}]

    # The users of a subvolume from before `.meta` can write a file of that name.
    client = mount()
    client.mkdir("/volumes/_nogroup/old", 0o755)
    write(client, "/volumes/_nogroup/old/.meta", b"[GLOBAL]\nversion = 2\ntype = subvolume\npath = /\nstate = complete\n")
    assert fs("subvolume getpath", sub_name="old") == "/volumes/_nogroup/old"
    fs("subvolume rm", sub_name="old")
    client.shutdown()

    key = mon("auth get-or-create", entity="client.reader", caps=["mon", "allow r", "mgr", "allow r"])[0]["key"]
    reader = connect("reader", key)
    assert send("subvolume ls", reader)[0] == 0
    for words in ("subvolume create", "subvolume rm", "subvolume authorize", "volume create"):
        assert send(words, reader, name="v", auth_id="b", **one)[0] == errno.EACCES, words


def clone(name, **more):
    fs("subvolume snapshot clone", sub_name="copy", snap_name="s", target_sub_name=name, **CSI, **more)


def check_progress(report):
    """The totals are those of the tree that `fill` makes."""
    assert 0 <= float(report["percentage cloned"].removesuffix("%")) <= 100, report
    assert re.fullmatch(r"[\d.]+[KM]?i?B/[23]\dMiB", report["amount cloned"]), report
    assert re.fullmatch(r"\d+/31\d", report["files cloned"]), report


def cancel():
    """A clone that waits, one that is being copied, and one that its group has no room for."""
    set_option("max_concurrent_clones", 1)
    clone("running")
    clone("waiting")
    wait("the first clone runs", lambda: clone_state("running") != "pending")
    assert clone_state("waiting") == "pending"
    assert "progress_report" not in fs("clone status", clone_name="waiting")["status"]
    check_progress(fs("clone status", clone_name="running")["status"]["progress_report"])
    assert "Cloning /volumes/_nogroup/running" in str(mon("status")["progress_events"])
    refused(errno.EAGAIN, "has pending clones", "subvolume snapshot rm", sub_name="copy", snap_name="s", **CSI)
    refused(errno.EAGAIN, "cancel the clone", "subvolume rm", sub_name="running", force=True)
    for name in ("waiting", "running"):
        fs("clone cancel", clone_name=name)
        assert fs("clone status", clone_name=name)["status"]["failure"]["errno"] == str(errno.EINTR)
        fs("subvolume rm", sub_name=name, force=True)
    assert fs("subvolume snapshot info", sub_name="copy", snap_name="s", **CSI)["has_pending_clones"] == "no"
    set_option("max_concurrent_clones", 4)

    small = {"group_name": "small"}
    fs("subvolumegroup create", size=MIB, **small)
    clone("large", target_group_name="small")
    wait("the clone fails", lambda: clone_state("large", **small) == "failed")
    assert fs("clone status", clone_name="large", **small)["status"]["failure"]["errno"] == str(errno.EDQUOT)
    fs("subvolume rm", sub_name="large", force=True, **small)
    fs("subvolumegroup rm", **small)


def begin_clone():
    clone(sys.argv[2])
    wait("the clone runs", lambda: clone_state(sys.argv[2]) == "in-progress")


def check_clone():
    """The clone ends though no command reminds the manager of it."""
    client = mount()
    wait("the index is empty", lambda: names(client, "/volumes/_index/clone") == [], 90)
    await_clone(sys.argv[2])
    paths = fs("subvolume getpath", sub_name=sys.argv[2]), fs("subvolume getpath", sub_name="copy", **CSI)
    assert tree(client, paths[0]) == tree(client, paths[1])
    client.shutdown()
    fs("subvolume rm", sub_name=sys.argv[2])


def empty():
    fs("subvolume rm", sub_name="one")
    fs("subvolume snapshot rm", sub_name="copy", snap_name="s", **CSI)
    fs("subvolume rm", sub_name="copy", **CSI)
    fs("subvolumegroup rm", **CSI)
    await_purges()
    wait("the data is gone", lambda: not data_objects(), 90)


for step in sys.argv[1].split(","):
    globals()[step]()
# An evicted client would wait for its MDS at the exit.
sys.stdout.flush()
os._exit(0)
