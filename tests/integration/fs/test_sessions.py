"""Sessions and caps by libcephfs's C functions: a gateway's reclaim, lazy I/O, and sockets that break."""

import ctypes
import errno
import os

import pytest

from harness.file_system import active_mds
from harness.process import run

RECLAIM_RESET = 1
WHOLE_FILE = ctypes.c_int64(0), ctypes.c_size_t(0)


class Client:
    """`client.NAME(...)` calls `ceph_NAME`."""

    def __init__(self):
        self.library = ctypes.CDLL("libcephfs.so.2")
        self.handle = ctypes.c_void_p()
        assert self.library.ceph_create(ctypes.byref(self.handle), None) == 0
        assert self.conf_read_file(None) == 0
        assert self.init() == 0

    def __getattr__(self, name):
        return lambda *args: getattr(self.library, f"ceph_{name}")(self.handle, *args)

    def mount_and_open(self, path):
        assert self.mount(None) == 0
        fd = self.open(path, os.O_CREAT | os.O_RDWR, 0o644)
        assert fd >= 0
        return fd

    def put(self, fd, offset, data):
        assert self.write(fd, data, ctypes.c_int64(len(data)), ctypes.c_int64(offset)) == len(data)

    def get(self, fd):
        buffer = ctypes.create_string_buffer(100)
        length = self.read(fd, buffer, ctypes.c_int64(100), ctypes.c_int64(0))
        assert length >= 0
        return buffer.raw[:length]


@pytest.fixture
def clients(file_system, cluster):
    pair = Client(), Client()
    yield pair
    for client in pair:
        client.shutdown()


@pytest.fixture
def newly_blocklisted(file_system, cluster):
    before = set(cluster.query("osd dump")["blocklist"])
    return lambda: set(cluster.query("osd dump")["blocklist"]) - before


def test_a_gateway_reclaims_the_session_of_its_predecessor(clients, newly_blocklisted):
    old, new = clients
    assert old.start_reclaim(b"gateway", RECLAIM_RESET) == -errno.ENOENT

    old.set_uuid(b"gateway")
    fd = old.mount_and_open(b"/gateway")
    old.put(fd, 0, b"synced")
    assert old.fsync(fd, 0) == 0

    assert new.start_reclaim(b"gateway", RECLAIM_RESET) == 0
    new.finish_reclaim()
    # A blocklisted client could not close its session.
    old.abort_conn()

    assert new.get(new.mount_and_open(b"/gateway")) == b"synced"
    assert len(newly_blocklisted()) == 1


def test_lazy_writers_buffer_until_they_propagate(clients, newly_blocklisted):
    x, y = clients
    files = {client: client.mount_and_open(b"/lazy") for client in clients}
    for client, fd in files.items():
        assert client.lazyio(fd, 1) == 0

    x.put(files[x], 0, b"xx")
    y.put(files[y], 2, b"yy")
    for client, fd in files.items():
        assert client.lazyio_propagate(fd, *WHOLE_FILE) == 0
    for client, fd in files.items():
        assert client.lazyio_synchronize(fd, *WHOLE_FILE) == 0

    assert x.get(files[x]) == b"xxyy"
    assert y.get(files[y]) == b"xxyy"
    assert not newly_blocklisted()


def test_sessions_outlive_their_sockets(cluster, clients, newly_blocklisted):
    x, y = clients
    at_x = x.mount_and_open(b"/cut")
    at_y = y.mount_and_open(b"/cut")
    v2_address = active_mds(cluster)["addrs"]["addrvec"][0]["addr"]

    for number in range(3):
        assert run("ss --kill -tH state established src", v2_address), "no socket was cut"

        x.put(at_x, number, b"x")
        assert y.get(at_y) == b"x" * (number + 1)
        assert x.mkdir(b"/cut%d" % number, 0o755) == 0
        assert y.rmdir(b"/cut%d" % number) == 0

    assert not newly_blocklisted()
