"""A process loads only one librbd. So each client is a process, and a case calls its objects through proxies."""

import contextlib
import errno
import os
import pickle
import signal
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from select import select

# Well beyond a watch's timeout.
WAIT_SECONDS = 90
POLL_SECONDS = 0.05
# For how long a case looks out for something that must not happen.
GRACE_SECONDS = 2


def case(function):
    """Marks a case. Its docstring is the promise."""
    function.is_case = True
    return function


def cases_of(*modules):
    return {name: item for module in modules for name, item in vars(module).items() if hasattr(item, "is_case")}


def same(found, expected):
    assert found == expected, f"{found!r}, not {expected!r}"


@contextlib.contextmanager
def refused(code):
    try:
        yield
    except OSError as error:
        same(errno.errorcode[error.errno], code)
    else:
        raise AssertionError(f"success, not {code}")


def happens(condition, seconds=GRACE_SECONDS):
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(POLL_SECONDS)
    return True


def wait_until(condition):
    assert happens(condition, WAIT_SECONDS), f"not within {WAIT_SECONDS} s"


def daemon_pid(name):
    cluster = Path(os.environ["CEPH_CONF"]).parent
    return int((cluster / "run" / f"{name}.pid").read_text().strip("\0\n"))


@contextlib.contextmanager
def frozen(pid):
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


class Proxy:
    """An object in a client's process, which serves one call at a time. A library's error becomes an OSError."""

    def __init__(self, process, handle):
        self.process = process
        self.handle = handle

    def __getattr__(self, method):
        def call(*args, **options):
            pickle.dump((self.handle, method, args, options), self.process.stdin)
            self.process.stdin.flush()
            ready, _, _ = select([self.process.stdout], [], [], WAIT_SECONDS)
            assert ready, f"{method}: no answer in {WAIT_SECONDS} s"

            kind, value = pickle.load(self.process.stdout)
            if kind == "errno":
                raise OSError(value, f"{method}: {os.strerror(value)}")
            return Proxy(self.process, value) if kind == "handle" else value

        return call


class Scene(contextlib.ExitStack):
    """The pool and the processes of one case."""

    def __init__(self, pool):
        super().__init__()
        self.pool = pool
        self.other_pool = f"{pool}.other"
        self.log = self.enter_context(tempfile.TemporaryFile("a+", errors="replace"))
        self.in_background = self.enter_context(ThreadPoolExecutor()).submit

    def client(self, library, **options):
        """Starts a `Session` with the library "ours" or "stock"."""
        environment = dict(os.environ, LD_LIBRARY_PATH=os.environ["CLIENT_LIB"] if library == "ours" else "")
        command = [sys.executable, "-B", Path(__file__).with_name("session.py")]
        process = subprocess.Popen(command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self.log)
        self.callback(process.wait)
        self.callback(process.kill)

        session = Proxy(process, 0)
        same(session.library(), library)
        session.connect(self.pool, **options)
        return session

    def last_log_lines(self):
        self.log.seek(0)
        return "".join(self.log.readlines()[-10:])
