"""Runs the cases of a GoogleTest program. One that crashes or hangs counts as failed."""

import contextlib
import os
import re
import select
import signal
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass

# A case's own output may stand before the mark, without a line break.
STARTED = re.compile(r"\[ RUN +\] (\S+)")
ENDED = re.compile(r"\[ +(OK|FAILED|SKIPPED) +\] ([^\s,]+).* \(\d+ ms\)")
VERDICTS = {"OK": "passes", "FAILED": "fails", "SKIPPED": "skips"}


@dataclass
class Result:
    case: str
    verdict: str
    seconds: float
    output: str


def list_cases(command: list[str]) -> list[str]:
    listing = subprocess.run([*command, "--gtest_list_tests"], capture_output=True, text=True, check=True, timeout=300)

    cases = []
    fixture = ""
    for line in listing.stdout.splitlines():
        name = line.split("#")[0].strip()
        if line.startswith("  "):
            cases.append(fixture + name)
        else:
            fixture = name

    return [case for case in cases if "DISABLED_" not in case]


def run_until_failure(command: list[str], cases: list[str], limit: float) -> Iterator[Result]:
    """Yields at least one result. A case may take `limit` seconds.

    A failed case leaves names with the process's id behind, on which later cases of that process would fail.
    """
    process = subprocess.Popen(
        [*command, "--gtest_filter=" + ":".join(cases)],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        start_new_session=True,
    )
    try:
        for result in read_results(process.stdout.fileno(), list(cases), limit):
            yield result
            if result.verdict == "fails":
                break
    finally:
        # Some cases fork.
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
        process.stdout.close()


def read_results(pipe: int, cases: list[str], limit: float) -> Iterator[Result]:
    since = time.monotonic()
    output = []
    partial = ""
    while (seconds_left := since + limit - time.monotonic()) > 0:
        if not select.select([pipe], [], [], seconds_left)[0]:
            continue
        chunk = os.read(pipe, 1 << 16).decode(errors="replace")
        if not chunk:
            break

        *lines, partial = (partial + chunk).split("\n")
        for line in lines:
            output.append(line)
            ended = ENDED.search(line)
            if ended and ended[2] in cases:
                cases.remove(ended[2])
                yield Result(ended[2], VERDICTS[ended[1]], time.monotonic() - since, "\n".join(output))
                since = time.monotonic()
                output = []

    if cases:
        output.append("(the program died)" if seconds_left > 0 else f"(stopped after {limit} s)")
        text = "\n".join(output)
        started = STARTED.search(text)
        if not started:
            raise RuntimeError(f"no further case starts:\n{text}")
        yield Result(started[1], "fails", time.monotonic() - since, text)
