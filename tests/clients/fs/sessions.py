"""The steps of sessions.sh, by libcephfs's C functions. The argument is the MDS's port for msgr v2."""

import ctypes
import errno
import os
import subprocess
import sys

LIB = ctypes.CDLL("libcephfs.so.2")
RECLAIM_RESET = 1


class Client:
    def __init__(self):
        self.handle = ctypes.c_void_p()
        assert LIB.ceph_create(ctypes.byref(self.handle), None) == 0
        assert self.conf_read_file(None) == 0
        assert self.init() == 0

    def __getattr__(self, name):
        return lambda *args: getattr(LIB, "ceph_" + name)(self.handle, *args)

    def mounted(self):
        assert self.mount(None) == 0
        return self

    def create(self, path):
        fd = self.open(path, os.O_CREAT | os.O_RDWR, 0o644)
        assert fd >= 0, fd
        return fd

    def put(self, fd, offset, data):
        assert self.write(fd, data, ctypes.c_int64(len(data)), ctypes.c_int64(offset)) == len(data)

    def get(self, fd):
        buffer = ctypes.create_string_buffer(100)
        length = self.read(fd, buffer, ctypes.c_int64(100), ctypes.c_int64(0))
        assert length >= 0, length
        return buffer.raw[:length]


def a_gateway_reclaims_the_session_of_its_predecessor():
    old, new = Client(), Client()
    assert old.start_reclaim(b"gateway", RECLAIM_RESET) == -errno.ENOENT
    old.set_uuid(b"gateway")
    fd = old.mounted().create(b"/gateway")
    old.put(fd, 0, b"synced")
    assert old.fsync(fd, 0) == 0
    assert new.start_reclaim(b"gateway", RECLAIM_RESET) == 0
    new.finish_reclaim()
    assert new.mounted().get(new.create(b"/gateway")) == b"synced"


def lazy_writers_buffer_until_they_propagate():
    x, y = Client().mounted(), Client().mounted()
    at_x, at_y = x.create(b"/lazy"), y.create(b"/lazy")
    whole = ctypes.c_int64(0), ctypes.c_size_t(0)
    assert x.lazyio(at_x, 1) == 0 and y.lazyio(at_y, 1) == 0
    x.put(at_x, 0, b"xx")
    y.put(at_y, 2, b"yy")
    assert x.lazyio_propagate(at_x, *whole) == 0 and y.lazyio_propagate(at_y, *whole) == 0
    assert x.lazyio_synchronize(at_x, *whole) == 0 and y.lazyio_synchronize(at_y, *whole) == 0
    assert x.get(at_x) == y.get(at_y) == b"xxyy"


def sessions_outlive_their_sockets():
    x, y = Client().mounted(), Client().mounted()
    at_x, at_y = x.create(b"/cut"), y.create(b"/cut")
    for n in range(3):
        assert subprocess.check_output(f"ss --kill -tH state established sport = :{sys.argv[1]}".split())
        x.put(at_x, n, b"x")
        assert y.get(at_y) == b"x" * (n + 1)
        assert x.mkdir(b"/x%d" % n, 0o755) == 0 and y.rmdir(b"/x%d" % n) == 0


for step in (
    a_gateway_reclaims_the_session_of_its_predecessor,
    lazy_writers_buffer_until_they_propagate,
    sessions_outlive_their_sockets,
):
    print("--", step.__name__.replace("_", " "), flush=True)
    step()
# The clients' threads are still running.
os._exit(0)
