"""A client of NFSv4.1 that only locks a file, and reclaims its lock from a new server."""

import socket
import struct

from harness.wait import LIMIT_SECONDS, wait_until

OK, DENIED, GRACE, NO_GRACE = 0, 10010, 10013, 10033
GETFH, LOCK, LOOKUP, OPEN, PUTFH, PUTROOTFH = 10, 12, 15, 18, 22, 24
EXCHANGE_ID, CREATE_SESSION, SEQUENCE, RECLAIM_COMPLETE = 42, 43, 53, 58

READ_AND_WRITE, WRITE_LOCK = 3, 2
CLAIM_NULL, CLAIM_PREVIOUS = 0, 1
# The state of the operation before.
CURRENT_STATE = struct.pack(">I12x", 1)


def words(*numbers: int) -> bytes:
    return struct.pack(f">{len(numbers)}I", *numbers)


def opaque(data: bytes) -> bytes:
    return words(len(data)) + data + bytes(-len(data) % 4)


class Client:
    """Its port is not a privileged one."""

    def __init__(self, name: str) -> None:
        self.name = name.encode()
        self.handle = b""

    def connect(self, ip: str, port: int = 2049) -> None:
        """Waits for a server, and makes a session there."""

        def connection() -> socket.socket | None:
            try:
                return socket.create_connection((ip, port), LIMIT_SECONDS, ("127.0.0.1", 0))
            except ConnectionRefusedError:
                return None

        with wait_until(f"a server at {ip}", connection) as connected:
            self.stream = connected.makefile("rwb")

        granted = self.call(words(EXCHANGE_ID) + bytes(8) + opaque(self.name) + words(0, 0, 0))[1]
        self.id = granted[8:16]

        channel = words(0, 1 << 16, 1 << 16, 1 << 12, 16, 1, 0)
        created = self.call(words(CREATE_SESSION) + granted[8:20] + words(0) + 2 * channel + words(0, 1, 0))[1]
        self.session = created[8:24]
        self.sequence = 0

    def call(self, *operations: bytes) -> tuple[int, bytes]:
        """The status of a compound, and the results of its operations."""
        root = opaque(words(0) + opaque(self.name) + words(0, 0, 0))
        header = words(1, 0, 2, 100003, 4, 1, 1) + root + words(0, 0)
        request = header + opaque(b"") + words(1, len(operations)) + b"".join(operations)
        self.stream.write(words(1 << 31 | len(request)) + request)
        self.stream.flush()

        reply = self.stream.read(int.from_bytes(self.stream.read(4)) & ~(1 << 31))
        return int.from_bytes(reply[24:28]), reply[36:]

    def in_session(self, *operations: bytes) -> tuple[int, bytes]:
        """It also renews the lease."""
        self.sequence += 1
        return self.call(words(SEQUENCE) + self.session + words(self.sequence, 0, 0, 0), *operations)

    def open(self, claim: bytes) -> bytes:
        return words(OPEN, 0, READ_AND_WRITE, 0) + self.id + opaque(b"opener") + words(0) + claim

    def lock_all(self, is_reclaim: bool) -> bytes:
        owner = words(1, 0) + CURRENT_STATE + words(0) + self.id + opaque(b"locker")
        return words(LOCK, WRITE_LOCK, is_reclaim) + bytes(8) + b"\xff" * 8 + owner

    def lock(self, path: str) -> int:
        """The status of an attempt to lock a file. The session must have ended its reclaims."""
        *folders, name = [opaque(name.encode()) for name in path.split("/")[1:]]
        walk = [words(PUTROOTFH), *(words(LOOKUP) + folder for folder in folders)]

        status, results = self.in_session(*walk, words(LOOKUP) + name, words(GETFH))
        assert status == OK, f"{path}: {status}"
        self.handle = results[results.index(words(GETFH, OK), 44) + 8 :]

        return self.in_session(*walk, self.open(words(CLAIM_NULL) + name), self.lock_all(False))[0]

    def reclaim(self) -> int:
        """The status of an attempt to get the lock back."""
        return self.in_session(words(PUTFH) + self.handle, self.open(words(CLAIM_PREVIOUS, 0)), self.lock_all(True))[0]

    def end_reclaims(self) -> None:
        assert self.in_session(words(RECLAIM_COMPLETE, 0))[0] == OK
