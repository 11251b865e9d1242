"""Records what stock's MDS and libcephfs say and store. `record.sh` gives it a file system, and a network of its own.

A sample's name is its kind, a dash and a number. Messages have the form of `fs_types::fuzz::parse_message`.
"""

import collections
import fcntl
import json
import os
import socket
import struct
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import cephfs
import rados

HERE = Path(__file__).parent
CLIENT_MESSAGES = {22, 23, 24, 26, 27, 28, 0x310, 0x311, 0x312, 0x313, 0x314}
SAMPLE_MAX = 6000
seen: set[tuple[Any, ...]] = set()
counts: collections.Counter[str] = collections.Counter()


def keep(folder: str, kind: str, data: bytes, variant: Any = None) -> None:
    """Keeps the first sample of each variant."""
    if (kind, variant) not in seen and len(data) <= SAMPLE_MAX:
        seen.add((kind, variant))
        (HERE / folder).mkdir(exist_ok=True)
        (HERE / folder / f"{kind.replace('::', '.')}-{counts[kind]}").write_bytes(data)
        counts[kind] += 1


def blob(data: bytes) -> bytes:
    return struct.pack("<I", len(data)) + data


def listen(streams: dict[tuple[int, int], dict[int, bytes]]) -> None:
    """Notes the TCP segments on this namespace's loopback, by ports and sequence number."""
    packets = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(0x0800))
    packets.bind(("lo", 0x0800))
    packets.setsockopt(socket.SOL_SOCKET, 33, 64 << 20)  # SO_RCVBUFFORCE
    while True:
        packet = packets.recv(1 << 17)
        tcp = packet[(packet[0] & 15) * 4 :]
        if packet[9] == socket.IPPROTO_TCP and (payload := tcp[(tcp[12] >> 4) * 4 :]):
            source, target, sequence = struct.unpack_from(">HHI", tcp)
            streams[source, target][sequence] = payload


def messages(stream: bytes) -> Iterator[list[bytes]]:
    """The header, front, middle and data of each message in one direction of a msgr v2.1 session in crc mode."""
    at = 26
    while stream.startswith(b"ceph v2\n") and at + 32 <= len(stream):
        tag, count, *segments = struct.unpack_from("<BB" + "IH" * 4, stream, at)
        at, parts = at + 32, []
        for index, length in enumerate(segments[::2]):
            parts.append(stream[at : at + length])
            at += length + (4 if index == 0 and length else 0)
        at += 13 if count > 1 else 0
        if tag == 17 and at <= len(stream) and len(parts[0]) == 41:
            yield parts


def keep_messages(streams: dict[tuple[int, int], dict[int, bytes]]) -> None:
    for segments in list(streams.values()):
        for header, front, middle, data in messages(b"".join(segments[at] for at in sorted(segments))):
            kind, _, version = struct.unpack_from("<HHH", header, 16)
            if kind not in CLIENT_MESSAGES:
                continue
            # By operation; replies also by their flags, and whether they failed.
            variant = {24: front[22:26], 26: front[:4] + front[7:8] + front[12:14], 27: front[-4:], 0x311: front[:1]}
            op = variant.get(kind, front[:4] if kind in (22, 0x310, 0x312) else b"")
            sample = struct.pack("<HH", kind, version) + blob(front) + blob(middle) + blob(data)
            keep("messages", str(kind), sample, (op, bool(middle)))


def mount() -> Any:
    client = cephfs.LibCephFS(conffile="", conf={"client_metadata": "hostname=recorder"})
    client.mount()
    return client


def work(one: Any, two: Any) -> None:
    one.mkdirs("/d/sub", 0o755)
    one.setxattr("/d", "ceph.quota.max_bytes", b"1000000", 0)
    one.setxattr("/d", "ceph.dir.layout.pool_namespace", b"ns", 0)
    fd = one.open("/d/file", os.O_CREAT | os.O_RDWR, 0o640)
    one.fsetxattr(fd, "user.name", b"value", 0)
    one.fchmod(fd, 0o640)
    one.write(fd, b"x" * 5000, 0)
    one.mkdir("/d/.snap/first", 0o755)
    one.write(fd, b"y" * 900000, 0)
    one.fsync(fd, 0)
    one.flock(fd, fcntl.LOCK_EX, 7)
    two.stat("/d/file")
    two.listxattr("/d/file")
    two.getxattr("/d", "ceph.dir.layout.json")
    two.truncate("/d/file", 100)
    two.close(two.open("/d/.snap/first/file", os.O_RDONLY))
    one.symlink("file", "/d/link")
    one.link("/d/file", "/d/sub/hard")
    one.mknod("/d/pipe", 0o10644)
    one.close(one.open("/d/gone", os.O_CREAT | os.O_WRONLY, 0o644))
    for path in ("/d", "/d/.snap"):
        with two.opendir(path) as handle:
            while two.readdir(handle):
                pass
    one.rename("/d/pipe", "/d/sub/pipe")
    two.removexattr("/d/file", "user.name")
    one.mkdir("/d/.snap/second", 0o755)
    one.rename("/d/.snap/second", "/d/.snap/third")
    one.rmdir("/d/.snap/third")
    one.mkdir("/empty", 0o755)
    # While both change a directory, names are cached under leases.
    for client, name in [(two, "/a"), (one, "/b"), (two, "/c")]:
        client.mkdir(name, 0o755)
    for client, name in [(one, "/a"), (two, "/b"), (one, "/c")]:
        client.rmdir(name)
    one.rmdir("/empty")
    one.unlink("/d/gone")
    one.sync_fs()


def keep_journal(pool: Any, name: str, kind: str) -> None:
    keep("records", "Journaler::Header", pool.read(f"{name}.00000000"), name)
    data, at = pool.read(f"{name}.00000001", 4 << 20), 0
    while at < len(data):
        entry = data[at + 12 : at + 12 + struct.unpack_from("<I", data, at + 8)[0]]
        if kind == "event":
            code = struct.unpack_from("<I", entry, 10)[0]
            # Updates by their name, the others by their step.
            variant = {20: entry[28 : 32 + entry[28]] if code == 20 else b"", 6: entry[28:29], 43: entry[30:32]}.get(code)
            keep("records", kind, entry, (code, variant))
            if code == 43 and entry[30] == 3:
                keep("records", "snap_mutation", entry[48:-16], (entry[48], len(entry) > 76))
            if at == 0:
                keep("records", "journal_entries", struct.pack("<Q", 4 << 20) + data[: len(entry) + 20])
        else:
            keep("records", kind, entry, entry[6])
        at += len(entry) + 20


def keep_objects(meta: Any) -> None:
    for name, kind in [
        ("1.00000000.inode", "base_inode"),
        ("400.00000000", "JournalPointer"),
        ("mds0_inotable", "inotable_object"),
        ("mds_snaptable", "snaptable_object"),
    ]:
        keep("records", kind, meta.read(name, 1 << 20))
    for name in sorted(found.key for found in meta.list_objects()):
        is_sessions = name == "mds0_sessionmap"
        if not (is_sessions or name.startswith(("1.00000000", "1000000"))) or name.endswith(".inode"):
            continue
        with rados.ReadOpCtx() as op:
            values, _ = meta.get_omap_vals(op, "", "", 100)
            meta.operate_read_op(op, name)
            for key, value in values:
                keep("records", "session_info_t" if is_sessions else "dentry", value, None if is_sessions else key)
        command = ["rados", "-p", "meta", "getomapheader", name, "/dev/stdout"]
        header = subprocess.run(command, check=True, capture_output=True).stdout
        keep("records", "sessionmap_header" if is_sessions else "fnode_t", header)
    keep("records", "inode_backtrace_t", meta.get_xattr("10000000001.00000000", "parent"))


def main() -> None:
    streams: dict[tuple[int, int], dict[int, bytes]] = collections.defaultdict(dict)
    threading.Thread(target=listen, args=(streams,), daemon=True).start()
    cluster = rados.Rados(conffile="")
    cluster.connect()
    one, two = mount(), mount()
    work(one, two)

    def tell(**command: Any) -> None:
        assert one.mds_command("*", json.dumps(command), b"")[0] == 0

    tell(prefix="dirfrag split", path="/d/sub", frag="0/0", bits=1)
    two.shutdown()
    cluster.mon_command(json.dumps({"prefix": "mds fail", "role_or_gid": "0"}), b"")
    one.mkdir("/after", 0o755)
    one.rmdir("/after")
    one.sync_fs()
    meta = cluster.open_ioctx("meta")
    keep_journal(meta, "200", "event")
    tell(prefix="flush journal")
    while not any(found.key == "500.00000001" for found in meta.list_objects()):
        time.sleep(0.2)
    keep_journal(meta, "500", "PurgeItem")
    keep_objects(meta)
    keep_messages(streams)
    print(dict(counts), file=sys.stderr)
    one.shutdown()


main()
