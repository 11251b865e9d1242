"""Kills a command at one of its system calls, or cuts its source away there, and judges what it leaves."""

import os
import re
import signal
import subprocess
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from harness.built import LOLIGO
from harness.process import Word, arguments, attempt, everything_printed
from harness.wait import LIMIT_SECONDS, wait_until

# Between two of these calls a command changes nothing outside itself.
EFFECTS = "write,writev,pwrite64,sendto,sendmsg,ftruncate,fsync,fdatasync,/^(mkdir|rename|link|unlink),copy_file_range"
TRACE = Path("calls.trace")


@dataclass
class Work:
    """One use of a command, with a source and a target of its own."""

    command: list[Word]
    # What a user finds under the result's final name.
    result: Callable[[], object]
    whole: object
    cut_source: Callable[[], object] | None = None
    # The whole result of what the cut leaves of the source, if a command can take that.
    whole_after_cut: object = None
    # The long form draws so many points. A slow command has fewer.
    most_points: int = 40


class Point(NamedTuple):
    """The first time that any thread makes its call number `count` of a kind."""

    call: str
    count: int


def traced(work: Work, *flags: str) -> list[str]:
    """Programs that the command starts, such as daemons, are not traced."""
    TRACE.unlink(missing_ok=True)
    strace = ["strace", "-f", "--detach-on=execve", "-s0", "-o", TRACE, "-e", f"trace={EFFECTS}", *flags]
    return [*map(str, strace), str(LOLIGO), *arguments(*work.command)]


def points_of(work: Work) -> list[Point]:
    """Runs the command undisturbed, and lists where it can be interrupted."""
    assert work.result() != work.whole, "the result is there before the command runs"
    done = attempt(*traced(work))
    assert done.returncode == 0, everything_printed(done)
    assert work.result() == work.whole, "the undisturbed command has a wrong result"

    counts: Counter[tuple[str, str]] = Counter()
    points = set()
    for thread, call in re.findall(r"^(\d+) +(\w+)\(", TRACE.read_text(), re.MULTILINE):
        counts[thread, call] += 1
        points.add(Point(call, counts[thread, call]))

    return sorted(points)


def injection(point: Point, name: str) -> list[str]:
    return ["-e", f"inject={point.call}:signal={name}:when={point.count}"]


def kill_at(work: Work, point: Point) -> bool:
    """False if this run made fewer calls, and so ended by itself."""
    before = work.result()
    done = attempt(*traced(work, *injection(point, "KILL")))
    if done.returncode != -signal.SIGKILL:
        assert done.returncode == 0, everything_printed(done)
        assert work.result() == work.whole, "the command has succeeded with a wrong result"
        return False

    found = work.result()
    assert found in (before, work.whole), f"a kill at {point} has left a partial result"
    if found == before:
        again = attempt(LOLIGO, *arguments(*work.command))
        assert again.returncode == 0, f"after a kill at {point}, a second run fails: {everything_printed(again)}"
        assert work.result() == work.whole, f"after a kill at {point}, a second run has a wrong result"

    return True


def cut_at(work: Work, point: Point) -> None:
    """Stops the command, takes its source away, and lets it go on."""
    assert work.cut_source
    before = work.result()
    log = Path("command.log")
    with log.open("wb") as output:
        command = traced(work, *injection(point, "STOP"))
        tracer = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output)

    def stopped_threads() -> list[str]:
        return re.findall(r"^(\d+) +--- stopped by SIGSTOP", TRACE.read_text() if TRACE.exists() else "", re.MULTILINE)

    def resume() -> bool:
        """Each thread that reaches the point stops the command again. Those that stopped earlier may have ended."""
        for thread in set(stopped_threads()):
            with suppress(ProcessLookupError):
                os.kill(int(thread), signal.SIGCONT)
        return tracer.poll() is not None

    try:
        wait_until("the command to stop", lambda: stopped_threads() or tracer.poll() is not None)
        if tracer.poll() is None:
            work.cut_source()
        wait_until("the command to end", resume)
    finally:
        tracer.terminate()
        tracer.wait(LIMIT_SECONDS)

    story = f"after a cut at {point} the exit code is {tracer.returncode}, but the result is"
    if tracer.returncode == 0:
        found = work.result()
        is_whole = found != before and found in (work.whole, work.whole_after_cut)
        assert is_whole, f"{story} not whole: {log.read_text()}"
    else:
        assert work.result() == before, f"{story} not absent: {log.read_text()}"
