"""Two initiators for tests: libiscsi as QEMU uses it, and a small one that can send any PDU."""

import ctypes
import hashlib
import os
import socket
import struct

NO_TAG = 0xFFFFFFFF
GOOD, CHECK_CONDITION, CONFLICT = 0, 2, 0x18
UNIT_ATTENTION, DATA_PROTECT = 6, 7

CRC_TABLE = []
for _value in range(256):
    for _ in range(8):
        _value = _value >> 1 ^ (0x82F63B78 if _value & 1 else 0)
    CRC_TABLE.append(_value)


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc = CRC_TABLE[(crc ^ byte) & 255] ^ crc >> 8
    return struct.pack("<I", crc ^ 0xFFFFFFFF)


def chap(number, secret, challenge):
    return "0x" + hashlib.md5(bytes([number]) + secret.encode() + challenge).hexdigest()


def pairs(text):
    return [tuple(pair.split("=", 1)) for pair in text.decode().split("\0") if pair]


def word(header, at):
    return struct.unpack_from(">I", header, at)[0]


class Refused(Exception):
    def __init__(self, status, keys):
        super().__init__(f"login status {status:#06x} {keys}")
        self.status, self.keys = status, keys


class Session:
    """One connection. It follows no redirect, and never logs in again."""

    def __init__(self, port, name="iqn.2025-01.test:host", isid=None):
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=60)
        self.name, self.isid = name, isid or b"\x80" + os.urandom(5)
        self.cmd_sn, self.tag, self.digests = 0xFFFFFFFE, 0, False

    def send(self, header, data=b"", damage=False):
        header = header.ljust(48, b"\0")
        header = header[:5] + len(data).to_bytes(3, "big") + header[8:]
        data += bytes(-len(data) % 4)
        if self.digests:
            header += crc32c(header)
            data += crc32c(data + b"x" * damage) if data else b""
        self.socket.sendall(header + data)

    def take(self, count):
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

    def receive(self):
        header = self.take(48)
        length = word(header, 4)
        return header, self.take(length + -length % 4)[:length]

    def is_closed(self):
        try:
            while self.socket.recv(65536):
                pass
        except ConnectionResetError:
            pass
        return True

    def step(self, flags, **keys):
        header = struct.pack(">BB6x6s2xI4xI", 0x43, flags, self.isid, 0, self.cmd_sn)
        self.send(header, "".join(f"{k}={v}\0" for k, v in keys.items()).encode())
        header, text = self.receive()
        if status := word(header, 36) >> 16:
            raise Refused(status, dict(pairs(text)))
        return dict(pairs(text))

    def login(self, target, user, secret, mutual=None, digests=False):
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

    def request(self, opcode, flags, first=0, rest=b"", data=b""):
        self.tag += 1
        self.send(struct.pack(">BB14xIII4x", opcode, flags, self.tag, first, self.cmd_sn) + rest, data)
        self.cmd_sn = (self.cmd_sn + 1) & NO_TAG

    def submit(self, cdb, out=b"", length=0):
        flags = 0x81 | (0x20 if out else 0x40 if length else 0)
        self.request(0x01, flags, len(out) or length, cdb, out[:4096])

    def result(self, out=b"", damage=False):
        """The status, with the data or else the sense."""
        data = b""
        while True:
            header, payload = self.receive()
            if header[0] == 0x31:
                start, end = word(header, 40), word(header, 40) + word(header, 44)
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
                assert damage and header[:3] == b"\x3f\x80\x02", header

    def command(self, cdb, out=b"", length=0, damage=False):
        self.submit(cdb, out, length)
        return self.result(out, damage)

    def read(self, block, count=1):
        status, data = self.command(read_cdb(block, count), length=512 * count)
        assert status == GOOD, data
        return data

    def write(self, block, data, damage=False):
        return self.command(write_cdb(block, len(data) // 512), data, damage=damage)[0]

    def unmap(self, block, count):
        return self.command(struct.pack(">B6xH", 0x42, 24), struct.pack(">HH4xQI4x", 22, 16, block, count))[0]

    def blocks(self):
        status, data = self.command(b"\x25", length=8)
        assert status == GOOD, data
        return word(data, 0) + 1

    def reserve_out(self, action, kind=0, key=0, new_key=0):
        cdb = struct.pack(">BBB2xI", 0x5F, action, kind, 24)
        return self.command(cdb, struct.pack(">QQ8x", key, new_key))[0]

    def send_targets(self):
        self.request(0x04, 0x80, NO_TAG, data=b"SendTargets=All\0")
        return pairs(self.receive()[1])

    def logout(self):
        self.request(0x06, 0x80)
        assert self.receive()[0][:3] == b"\x26\x80\x00" and self.is_closed()


def read_cdb(block, count=1):
    return struct.pack(">BxIxH", 0x28, block, count)


def write_cdb(block, count=1):
    return struct.pack(">BxIxH", 0x2A, block, count)


class Libiscsi:
    """libiscsi, which follows redirects and logs in again by itself."""

    def __init__(self, port, name, target, user, secret):
        self.lib = lib = ctypes.CDLL("libiscsi.so.7")
        lib.iscsi_create_context.restype = ctypes.c_void_p
        lib.iscsi_get_error.restype = ctypes.c_char_p
        # A task begins with its status.
        for command in (lib.iscsi_testunitready_sync, lib.iscsi_read16_iov_sync, lib.iscsi_compareandwrite_sync):
            command.restype = ctypes.POINTER(ctypes.c_int)
        self.context = ctypes.c_void_p(lib.iscsi_create_context(name.encode()))
        lib.iscsi_set_targetname(self.context, target.encode())
        lib.iscsi_set_session_type(self.context, 2)
        lib.iscsi_set_initiator_username_pwd(self.context, user.encode(), secret.encode())
        failed = lib.iscsi_full_connect_sync(self.context, f"127.0.0.1:{port}".encode(), 0)
        assert not failed, lib.iscsi_get_error(self.context)

    def status(self, task):
        assert task, self.lib.iscsi_get_error(self.context)
        status = task[0]
        self.lib.scsi_free_scsi_task(task)
        return status

    def test_unit_ready(self):
        return self.status(self.lib.iscsi_testunitready_sync(self.context, 0))

    def read(self, block):
        buffer = ctypes.create_string_buffer(512)
        vector = (ctypes.c_size_t * 2)(ctypes.addressof(buffer), 512)
        lba = ctypes.c_uint64(block)
        task = self.lib.iscsi_read16_iov_sync(self.context, 0, lba, 512, 512, 0, 0, 0, 0, 0, vector, 1)
        assert self.status(task) == GOOD, self.lib.iscsi_get_error(self.context)
        return buffer.raw

    def compare_and_write(self, block, old, new):
        lba = ctypes.c_uint64(block)
        both = old + new
        return self.status(self.lib.iscsi_compareandwrite_sync(self.context, 0, lba, both, 1024, 512, 0, 0, 0, 0, 0))
