"""Commands and processes.

A command's first argument is split at spaces if it is a string. All others are passed as they are:

    run("rados -p", pool, "put", name, path)
"""

import contextlib
import os
import re
import signal
import socket
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from harness.wait import LIMIT_SECONDS, wait_until

Word = str | int | os.PathLike[str]
Environment = Mapping[str, Word]


def arguments(first: Word, *rest: Word) -> list[str]:
    head = first.split() if isinstance(first, str) else [str(first)]
    return head + [str(word) for word in rest]


def environment(more: Environment | None) -> dict[str, str]:
    return os.environ | {name: str(value) for name, value in (more or {}).items()}


def attempt(
    *words: Word, env: Environment | None = None, stdin: str | bytes = b"", limit: float = LIMIT_SECONDS
) -> subprocess.CompletedProcess[bytes]:
    """Runs a command, which may fail."""
    data = stdin.encode() if isinstance(stdin, str) else stdin
    return subprocess.run(arguments(*words), env=environment(env), input=data, capture_output=True, timeout=limit)


def everything_printed(done: subprocess.CompletedProcess[bytes]) -> str:
    return (done.stdout + done.stderr).decode(errors="replace")


def run_bytes(*words: Word, **options: Any) -> bytes:
    """The standard output of a command that must succeed."""
    done = attempt(*words, **options)
    if done.returncode != 0:
        raise AssertionError(f"{' '.join(done.args)} exited with {done.returncode}:\n{everything_printed(done)[-4000:]}")

    return done.stdout


def run(*words: Word, **options: Any) -> str:
    """The same as text."""
    return run_bytes(*words, **options).decode()


def succeeds(*words: Word, **options: Any) -> bool:
    return attempt(*words, **options).returncode == 0


def refused(code: int, pattern: str, *words: Word, **options: Any) -> str:
    """Runs a command that must exit with `code`, and print something that matches `pattern`."""
    done = attempt(*words, **options)
    printed = everything_printed(done)
    if done.returncode != code or not re.search(pattern, printed, re.MULTILINE):
        raise AssertionError(f"{' '.join(done.args)} exited with {done.returncode}; wanted {code} and {pattern!r}:\n{printed}")

    return printed


def is_running(pid: int) -> bool:
    """Whether any of its threads is left. Until then it may hold its locks and ports."""
    try:
        states = [status.read_text() for status in Path(f"/proc/{pid}/task").glob("*/status")]
    except (FileNotFoundError, ProcessLookupError):
        return Path(f"/proc/{pid}").exists()

    return any(not re.search(r"^State:\s+[ZX]", state, re.MULTILINE) for state in states)


def kill(*pids: int, by: signal.Signals = signal.SIGKILL) -> None:
    """Signals all at once, and waits until they have ended."""
    for pid in pids:
        os.kill(pid, by)

    wait_until(f"the end of the processes {pids}", lambda: not any(map(is_running, pids)))


def live_bytes(pid: int) -> int:
    """What one of our processes has allocated and not freed. It must have LOLIGO_COUNT_HEAP in its environment."""
    for descriptor in Path(f"/proc/{pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            if descriptor.readlink().name.startswith("memfd:loligo-heap"):
                return int.from_bytes(descriptor.read_bytes()[:8], sys.byteorder, signed=True)

    raise LookupError(f"process {pid} does not count its heap")


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as probe:
        return probe.getsockname()[1]


class Background:
    """Starts processes that end with the test. Each prints to a log in `folder`."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.processes: list[subprocess.Popen[bytes]] = []

    def start(self, name: str, *words: Word, env: Environment | None = None) -> subprocess.Popen[bytes]:
        with open(self.folder / f"{name}.log", "ab") as log:
            process = subprocess.Popen(arguments(*words), env=environment(env), stdin=subprocess.DEVNULL, stdout=log, stderr=log)

        self.processes.append(process)
        return process

    def log(self, name: str) -> str:
        return (self.folder / f"{name}.log").read_text(errors="replace")

    def stop_all(self) -> None:
        for process in self.processes:
            process.kill()
            process.wait()
