"""Runs programs of the package ceph-test, and compares each case's result with reasons.toml.

usage: compare.py RELEASE PROGRAM...

CASES is a regular expression that selects among the names `PROGRAM:CASE`, also among those that are left out.
"""

import json
import os
import re
import subprocess
import sys
import tomllib
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path

import gtest

CASE_SECONDS = 300 * int(os.environ.get("PATIENCE", "1"))
SELECTION = os.environ.get("CASES")
# The verdicts that each kind of reason explains.
VERDICTS = {
    "absent": {"fails"},
    "stock": {"fails"},
    "open": {"fails"},
    "skips": {"skips", "passes"},
    "left-out": {"skips", "passes"},
}


@dataclass
class Reason:
    kind: str
    pattern: str


def load_reasons(release: int) -> list[Reason]:
    table = tomllib.loads(Path(__file__).with_name("reasons.toml").read_text())
    return [
        Reason(kind, pattern)
        for kind, entries in table.items()
        for entry in entries
        if entry.get("release", release) == release
        for pattern in entry["cases"]
    ]


def kind_of(name: str, reasons: list[Reason]) -> str | None:
    return next((reason.kind for reason in reasons if fnmatchcase(name, reason.pattern)), None)


def evict_clients() -> None:
    """A killed client of CephFS would keep its caps until its session times out."""
    tell = ["ceph", "tell", "mds.0", "client"]
    for session in json.loads(subprocess.check_output([*tell, "ls"], stderr=subprocess.DEVNULL)):
        subprocess.run([*tell, "evict", f"id={session['id']}"], check=True, capture_output=True)


def run_cases(command: list[str], cases: list[str]) -> Iterator[gtest.Result]:
    left = list(cases)
    while left:
        for result in gtest.run_until_failure(command, left, CASE_SECONDS):
            left.remove(result.case)
            yield result

        if result.verdict == "fails" and "libcephfs" in command[0]:
            evict_clients()


def compare(program: str, reasons: list[Reason], counts: Counter) -> Iterator[str]:
    """Yields each difference between the program's results and the reasons."""
    command = [f"ceph_test_{program}"]
    names = {case: f"{program}:{case}" for case in gtest.list_cases(command)}
    if not names:
        yield f"{program} has no cases"
    for reason in reasons:
        if reason.pattern.startswith(f"{program}:") and not any(fnmatchcase(name, reason.pattern) for name in names.values()):
            yield f"{reason.pattern} names no case"

    if SELECTION:
        cases = [case for case, name in names.items() if re.search(SELECTION, name)]
    else:
        cases = [case for case, name in names.items() if kind_of(name, reasons) != "left-out"]
    counts["left-out"] += len(names) - len(cases)

    for result in run_cases(command, cases):
        name = names[result.case]
        kind = kind_of(name, reasons)
        print(f"{result.verdict} {name} {result.seconds:.1f} s", flush=True)
        if result.verdict in (VERDICTS[kind] if kind else {"passes"}):
            counts[kind if result.verdict == "fails" else result.verdict] += 1
        else:
            print(result.output[-3000:], flush=True)
            yield f"{name} {result.verdict} (its reason: {kind})"


def main() -> None:
    release, *programs = sys.argv[1:]
    reasons = load_reasons(int(release))
    counts = Counter()
    differences = [difference for program in programs for difference in compare(program, reasons, counts)]

    print(f"-- Ceph {release}: {dict(+counts)}", flush=True)
    if differences:
        sys.exit("FAILED: " + "\n".join(differences))


if __name__ == "__main__":
    main()
