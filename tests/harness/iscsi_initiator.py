"""Two initiators for tests: libiscsi as QEMU uses it, and a small one that can send any PDU."""

import ctypes
import hashlib
import os
import socket
import struct
from collections.abc import Callable
from typing import Any

from harness.wait import LIMIT_SECONDS

NO_TAG = 0xFFFFFFFF

# Statuses of a command.
GOOD = 0
CHECK_CONDITION = 2
CONFLICT = 0x18

# Sense keys.
UNIT_ATTENTION = 6
DATA_PROTECT = 7

CRC_TABLE: list[int] = []
for _value in range(256):
    for _ in range(8):
        _value = _value >> 1 ^ (0x82F63B78 if _value & 1 else 0)
    CRC_TABLE.append(_value)


def crc32c(data: bytes) -> bytes:
    crc = 0xFFFFFFFF
    for byte in data:
        crc = CRC_TABLE[(crc ^ byte) & 255] ^ crc >> 8
    return struct.pack("<I", crc ^ 0xFFFFFFFF)


def chap(number: int, secret: str, challenge: bytes) -> str:
    return "0x" + hashlib.md5(bytes([number]) + secret.encode() + challenge).hexdigest()


def pairs(text: bytes) -> list[tuple[str, ...]]:
    return [tuple(pair.split("=", 1)) for pair in text.decode().split("\0") if pair]


def word(header: bytes, at: int) -> int:
    return struct.unpack_from(">I", header, at)[0]


class Refused(Exception):
    def __init__(self, status: int, keys: dict[str, str]) -> None:
        super().__init__(f"login status {status:#06x} {keys}")
        self.status = status
        self.keys = keys


def refusal(login: Callable[[], object]) -> Refused:
    try:
        login()
    except Refused as refused:
        return refused

    raise AssertionError("the login succeeded")


class Session:
    """One connection. It follows no redirect, and never logs in again."""

    def __init__(self, port: int, name: str = "iqn.2025-01.test:host", isid: bytes | None = None) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=LIMIT_SECONDS)
        self.name = name
        self.isid = isid or b"\x80" + os.urandom(5)
        self.cmd_sn = 0xFFFFFFFE
        self.tag = 0
        self.digests = False

    def send(self, header: bytes, data: bytes = b"", damage: bool = False) -> None:
        header = header.ljust(48, b"\0")
        header = header[:5] + len(data).to_bytes(3, "big") + header[8:]
        data += bytes(-len(data) % 4)
        if self.digests:
            header += crc32c(header)
            data += crc32c(data + b"x" * damage) if data else b""
        self.socket.sendall(header + data)

    def take(self, count: int) -> bytes:
        data = b""
        while len(data) < count:
            more = self.socket.recv(count - len(data))
            if not more:
                raise ConnectionResetError("the target hung up")
            data += more
        if self.digests and count:
            self.digests = False
            assert self.take(4) == crc32c(data), "a digest of the target is wrong"
            self.digests = True
        return data

    def receive(self) -> tuple[bytes, bytes]:
        header = self.take(48)
        length = word(header, 4)
        return header, self.take(length + -length % 4)[:length]

    def is_closed(self) -> bool:
        """Waits until the target hangs up."""
        try:
            while self.socket.recv(65536):
                pass
        except ConnectionResetError:
            pass
        return True

    def step(self, flags: int, **keys: object) -> dict[str, str]:
        header = struct.pack(">BB6x6s2xI4xI", 0x43, flags, self.isid, 0, self.cmd_sn)
        self.send(header, "".join(f"{k}={v}\0" for k, v in keys.items()).encode())
        header, text = self.receive()
        if status := word(header, 36) >> 16:
            raise Refused(status, dict(pairs(text)))
        return dict(pairs(text))

    def login(
        self, target: str | None, user: str, secret: str, mutual: tuple[str, str] | None = None, digests: bool = False
    ) -> "Session":
        """`target` None is discovery. `mutual` is the target's user and secret."""
        kind = {"TargetName": target} if target else {"SessionType": "Discovery"}
        self.step(0x81, InitiatorName=self.name, AuthMethod="CHAP,None", **kind)
        theirs = self.step(0x01, CHAP_A=5)
        response = chap(int(theirs["CHAP_I"]), secret, bytes.fromhex(theirs["CHAP_C"][2:]))
        challenge = os.urandom(16)
        ours = {"CHAP_I": 7, "CHAP_C": "0x" + challenge.hex()} if mutual else {}
        proof = self.step(0x81, CHAP_N=user, CHAP_R=response, **ours)
        assert proof == ({"CHAP_N": mutual[0], "CHAP_R": chap(7, mutual[1], challenge)} if mutual else {})

        digest = "CRC32C" if digests else "None"
        agreed = self.step(0x87, HeaderDigest=digest, DataDigest=digest, MaxBurstLength=16384)
        assert agreed["HeaderDigest"] == agreed["DataDigest"] == digest, agreed
        self.digests = digests

        while target and self.command(bytes(6))[1][2:3] == bytes([UNIT_ATTENTION]):
            pass
        return self

    def request(self, opcode: int, flags: int, first: int = 0, rest: bytes = b"", data: bytes = b"") -> None:
        self.tag += 1
        self.send(struct.pack(">BB14xIII4x", opcode, flags, self.tag, first, self.cmd_sn) + rest, data)
        self.cmd_sn = (self.cmd_sn + 1) & NO_TAG

    def submit(self, cdb: bytes, out: bytes = b"", length: int = 0) -> None:
        flags = 0x81 | (0x20 if out else 0x40 if length else 0)
        self.request(0x01, flags, len(out) or length, cdb, out[:4096])

    def result(self, out: bytes = b"", damage: bool = False) -> tuple[int, bytes]:
        """The status, with the data or else the sense."""
        data = b""
        while True:
            header, payload = self.receive()
            if header[0] == 0x31:
                start = word(header, 40)
                end = start + word(header, 44)
                for number, at in enumerate(range(start, end, 4096)):
                    flags = 0x80 if at + 4096 >= end else 0
                    fields = struct.pack(">BB14x8s12xII", 0x05, flags, header[16:24], number, at)
                    self.send(fields, out[at : min(end, at + 4096)], damage)
            elif header[0] == 0x25:
                assert word(header, 40) == len(data)
                data += payload
                if header[1] & 1:
                    return header[3], data
            elif header[0] == 0x21:
                return header[3], payload[2:]
            else:
                # Only a wrong digest is rejected.
                assert damage, header
                assert header[:3] == b"\x3f\x80\x02"

    def command(self, cdb: bytes, out: bytes = b"", length: int = 0, damage: bool = False) -> tuple[int, bytes]:
        self.submit(cdb, out, length)
        return self.result(out, damage)

    def read(self, block: int, count: int = 1) -> bytes:
        status, data = self.command(read_cdb(block, count), length=512 * count)
        assert status == GOOD, data
        return data

    def write(self, block: int, data: bytes, damage: bool = False) -> int:
        return self.command(write_cdb(block, len(data) // 512), data, damage=damage)[0]

    def unmap(self, block: int, count: int) -> int:
        return self.command(struct.pack(">B6xH", 0x42, 24), struct.pack(">HH4xQI4x", 22, 16, block, count))[0]

    def blocks(self) -> int:
        status, data = self.command(b"\x25", length=8)
        assert status == GOOD, data
        return word(data, 0) + 1

    def reserve_out(self, action: int, kind: int = 0, key: int = 0, new_key: int = 0) -> int:
        cdb = struct.pack(">BBB2xI", 0x5F, action, kind, 24)
        return self.command(cdb, struct.pack(">QQ8x", key, new_key))[0]

    def send_targets(self) -> list[tuple[str, ...]]:
        self.request(0x04, 0x80, NO_TAG, data=b"SendTargets=All\0")
        return pairs(self.receive()[1])

    def logout(self) -> None:
        self.request(0x06, 0x80)
        assert self.receive()[0][:3] == b"\x26\x80\x00"
        assert self.is_closed()


def read_cdb(block: int, count: int = 1) -> bytes:
    return struct.pack(">BxIxH", 0x28, block, count)


def write_cdb(block: int, count: int = 1) -> bytes:
    return struct.pack(">BxIxH", 0x2A, block, count)


class Libiscsi:
    """libiscsi, which follows redirects and logs in again by itself."""

    def __init__(self, port: int, name: str, target: str, user: str, secret: str) -> None:
        lib = ctypes.CDLL("libiscsi.so.7")
        lib.iscsi_create_context.restype = ctypes.c_void_p
        lib.iscsi_get_error.restype = ctypes.c_char_p
        # A task begins with its status.
        for command in (lib.iscsi_testunitready_sync, lib.iscsi_read16_iov_sync, lib.iscsi_compareandwrite_sync):
            command.restype = ctypes.POINTER(ctypes.c_int)

        self.lib = lib
        self.context = ctypes.c_void_p(lib.iscsi_create_context(name.encode()))
        lib.iscsi_set_targetname(self.context, target.encode())
        lib.iscsi_set_session_type(self.context, 2)
        lib.iscsi_set_initiator_username_pwd(self.context, user.encode(), secret.encode())
        failed = lib.iscsi_full_connect_sync(self.context, f"127.0.0.1:{port}".encode(), 0)
        assert not failed, lib.iscsi_get_error(self.context)

    def status(self, task: Any) -> int:
        assert task, self.lib.iscsi_get_error(self.context)
        status = task[0]
        self.lib.scsi_free_scsi_task(task)
        return status

    def test_unit_ready(self) -> int:
        return self.status(self.lib.iscsi_testunitready_sync(self.context, 0))

    def read(self, block: int) -> bytes:
        buffer = ctypes.create_string_buffer(512)
        vector = (ctypes.c_size_t * 2)(ctypes.addressof(buffer), 512)
        lba = ctypes.c_uint64(block)
        task = self.lib.iscsi_read16_iov_sync(self.context, 0, lba, 512, 512, 0, 0, 0, 0, 0, vector, 1)
        assert self.status(task) == GOOD, self.lib.iscsi_get_error(self.context)
        return buffer.raw

    def compare_and_write(self, block: int, old: bytes, new: bytes) -> int:
        lba = ctypes.c_uint64(block)
        both = old + new
        return self.status(self.lib.iscsi_compareandwrite_sync(self.context, 0, lba, both, 1024, 512, 0, 0, 0, 0, 0))
