"""Walks a client through its work, one round trip at a time.

The client and its server, such as a cluster's only OSD, never run at the same time. So the client cannot get further
in one step than the answers that it has allow, however fast or loaded the machine is.
A slice that is too short only costs another step.
"""

import os
import signal
import time
from contextlib import contextmanager, suppress
from pathlib import Path

SLICE_SECONDS = 0.01
LIMIT_SECONDS = 300 * int(os.environ.get("PATIENCE", "1"))


def pid_of(folder, daemon):
    return int(Path(folder, "run", f"{daemon}.pid").read_text())


def states(pid):
    """The states of a process's threads, as `ps` names them."""
    found = set()
    with suppress(FileNotFoundError, ProcessLookupError):
        for task in Path(f"/proc/{pid}/task").iterdir():
            with suppress(FileNotFoundError, ProcessLookupError):
                found.add((task / "stat").read_text().rpartition(") ")[2][0])
    return found - {"Z", "X"}


def pause(pid):
    os.kill(pid, signal.SIGSTOP)
    while states(pid) - {"T"}:
        time.sleep(0.001)


def resume(pid):
    with suppress(ProcessLookupError):
        os.kill(pid, signal.SIGCONT)


def kill(pid):
    os.kill(pid, signal.SIGKILL)
    while states(pid):
        time.sleep(0.001)


@contextmanager
def paused(pid):
    pause(pid)
    try:
        yield
    finally:
        resume(pid)


class Lockstep:
    """Inside `with`, the client stands still except in `turn`."""

    def __init__(self, server, client):
        self.server = server
        self.client = client

    def __enter__(self):
        pause(self.client)
        return self

    def __exit__(self, *_):
        resume(self.client)

    @contextmanager
    def turn(self):
        """The client runs, and the server does not."""
        with paused(self.server):
            resume(self.client)
            try:
                yield
            finally:
                pause(self.client)

    def until(self, what, is_reached):
        """Takes steps, and calls `is_reached` after each."""
        end = time.monotonic() + LIMIT_SECONDS
        while not is_reached():
            assert states(self.client), f"FAILED: the client has ended before {what}"
            assert time.monotonic() < end, f"FAILED: still not: {what}"
            with self.turn():
                time.sleep(SLICE_SECONDS)
