"""Walks a client through its work, one round trip at a time.

The client and its server, such as a cluster's only OSD, never run at the same time. So the client cannot get further
in one step than the answers that it has allow, however fast or loaded the machine is.
A slice that is too short only costs another step.

The loops here do without `harness.wait`, whose growing pauses would make hundreds of steps take minutes.
"""

import os
import signal
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from harness.process import is_running
from harness.wait import LIMIT_SECONDS

SLICE_SECONDS = 0.01


def pid_of(folder: str | Path, daemon: str) -> int:
    return int(Path(folder, "run", f"{daemon}.pid").read_text())


def states(pid: int) -> set[str]:
    """The states of a process's threads, as `ps` names them."""
    found = set()
    with suppress(FileNotFoundError, ProcessLookupError):
        for task in Path(f"/proc/{pid}/task").iterdir():
            with suppress(FileNotFoundError, ProcessLookupError):
                found.add((task / "stat").read_text().rpartition(") ")[2][0])
    return found - {"Z", "X"}


def pause(pid: int) -> None:
    os.kill(pid, signal.SIGSTOP)
    while states(pid) - {"T"}:
        time.sleep(0.001)


def resume(pid: int) -> None:
    with suppress(ProcessLookupError):
        os.kill(pid, signal.SIGCONT)


@contextmanager
def paused(pid: int) -> Iterator[None]:
    pause(pid)
    try:
        yield
    finally:
        resume(pid)


class Lockstep:
    """Inside `with`, the client stands still except in `turn`."""

    def __init__(self, server: int, client: int) -> None:
        self.server = server
        self.client = client

    def __enter__(self) -> "Lockstep":
        pause(self.client)
        return self

    def __exit__(self, *_: object) -> None:
        resume(self.client)

    @contextmanager
    def turn(self) -> Iterator[None]:
        """The client runs, and the server does not."""
        with paused(self.server):
            resume(self.client)
            try:
                yield
            finally:
                pause(self.client)

    def until(self, what: str, is_reached: Callable[[], object]) -> None:
        """Takes steps, and calls `is_reached` after each."""
        end = time.monotonic() + LIMIT_SECONDS
        while not is_reached():
            assert is_running(self.client), f"the client has ended before {what}"
            assert time.monotonic() < end, f"still not: {what}"
            with self.turn():
                time.sleep(SLICE_SECONDS)
