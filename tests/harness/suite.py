"""Runs others' unittest suites in WORKERS forks (4), and judges them by expected failures and least counts of passes."""

import collections
import dataclasses
import logging
import multiprocessing
import os
import pathlib
import re
import threading
import time
import unittest
from collections.abc import Iterator


@dataclasses.dataclass
class Verdict:
    """The end of a test, or of a class's tear-down."""

    name: str
    result: str  # passed, failed or skipped
    reason: str = ""


@dataclasses.dataclass
class Expectation:
    """A line of a file of expected failures: `fails` or `unrun`, a pattern of names, and the reason."""

    kind: str
    pattern: str
    reason: str

    def covers(self, name: str) -> bool:
        return bool(re.search(self.pattern, name))


@dataclasses.dataclass
class Group:
    """The tests whose names have a prefix. Fewer passes than `least_passed` fail the run, so skips cannot hide a loss."""

    name: str
    prefix: str
    least_passed: int


def lines_of(path: pathlib.Path) -> list[str]:
    return [line.strip() for line in path.read_text().splitlines() if line.strip() and not line.startswith("#")]


def name_of(test: unittest.TestCase) -> str:
    return test.id().partition("[")[0]


def flatten(suite: unittest.TestSuite) -> Iterator[unittest.TestCase]:
    for test in suite:
        yield from flatten(test) if isinstance(test, unittest.TestSuite) else [test]


def cause(trace: str) -> str:
    """A traceback's last line in a test, and its exception."""
    trace = trace[max(trace.find("Traceback (most recent call last)"), 0) :]
    places = re.findall(r'File ".*/(?:tempest/api|tests/functional)/(.*)", line (\d+)', trace.partition("\n\n")[0])
    exception = [line for line in trace.splitlines() if line and not line.startswith(("  ", "Traceback", "}}}"))]
    return " ".join([*map(":".join, places[-1:]), *exception])[:900]


# By class. The workers inherit it.
CLASSES: dict[str, list[unittest.TestCase]] = collections.defaultdict(list)


def run_class(name: str) -> tuple[list[Verdict], float]:
    """The verdicts of a class, and its seconds. Its tests share the fate of its set-up."""
    began, result = time.monotonic(), unittest.TestResult()
    verdicts = {name_of(test): Verdict(name_of(test), "passed") for test in CLASSES[name]}
    unittest.TestSuite(CLASSES[name]).run(result)
    ends = [(test, "skipped", why) for test, why in result.skipped]
    ends += [(test, "failed", cause(trace)) for test, trace in result.errors + result.failures + result.expectedFailures]
    for test, end, why in ends:
        if test.id().startswith("setUpClass"):
            concerned = list(verdicts)
        else:
            concerned = [f"{name}.tearDownClass" if test.id().startswith("tearDownClass") else name_of(test)]
        verdicts |= {each: Verdict(each, end, why) for each in concerned}
    return list(verdicts.values()), time.monotonic() - began


def run(tests: list[unittest.TestCase], expected: list[Expectation], table: pathlib.Path) -> list[Verdict]:
    """Runs the tests, and prints each failure that is not expected. The table grows with each class."""
    CLASSES.clear()
    for test in tests:
        CLASSES[name_of(test).rpartition(".")[0]].append(test)
    verdicts = []
    # oslo.log gives its handlers a lock of eventlet's. Forked workers would share its pipe, and lose wake-ups.
    for handler in logging.getLogger().handlers:
        handler.lock = threading.RLock()
    with multiprocessing.get_context("fork").Pool(int(os.environ.get("WORKERS", "4"))) as pool:
        for of_class, seconds in pool.imap_unordered(run_class, sorted(CLASSES, key=lambda name: -len(CLASSES[name]))):
            verdicts += of_class
            table.write_text("".join(f"{v.result}\t{v.name}\t{v.reason}\n" for v in verdicts))
            if seconds > 20:
                print(f"{seconds:.0f} s: {of_class[0].name.rpartition('.')[0]}", flush=True)
            by_cause = collections.defaultdict(list)
            for verdict in unexpected(of_class, expected):
                by_cause[verdict.reason].append(verdict.name)
            for reason, names in by_cause.items():
                more = f" and {len(names) - 1} more of its class" if names[1:] else ""
                print(f"FAILED: {names[0]}{more}\n    {reason}", flush=True)
    return verdicts


def unexpected(verdicts: list[Verdict], expected: list[Expectation]) -> list[Verdict]:
    return [v for v in verdicts if v.result == "failed" and not any(line.covers(v.name) for line in expected)]


def report(verdicts: list[Verdict], expected: list[Expectation], groups: list[Group]) -> bool:
    """Prints the counts of each group. True if all went as expected."""
    for reason, count in collections.Counter(v.reason for v in verdicts if v.result == "skipped").most_common():
        print(f"skipped {count}: {reason:.140}")
    is_good = any(v.result == "passed" for v in verdicts)
    if not is_good:
        print("FAILED: no test has passed")
    for line in expected:
        results = [v.result for v in verdicts if line.covers(v.name)]
        if "failed" in results:
            print(f"failed as expected {results.count('failed')}: {line.reason}")
        elif "passed" in results:
            print(f"FAILED: {line.pattern} passes; remove it from the expected failures")
            is_good = False
    for group in groups:
        own = [v for v in verdicts if v.name.startswith(group.prefix)]
        counts, bad = collections.Counter(v.result for v in own), len(unexpected(own, expected))
        passed, known = counts["passed"], counts["failed"] - bad
        if own:
            print(f"-- {group.name}: {passed} passed, {bad} failed, {known} failed as expected, {counts['skipped']} skipped")
        if passed < group.least_passed:
            print(f"FAILED: {group.name} has {passed} passes, and must have at least {group.least_passed}")
        is_good &= bad == 0 and passed >= group.least_passed
    return is_good


def judge(tests: list[unittest.TestCase], expectations: pathlib.Path, groups: list[Group], table: pathlib.Path) -> bool:
    """Runs the tests, and writes each verdict into the table. True if all went as expected."""
    expected = [Expectation(*line.split(maxsplit=2)) for line in lines_of(expectations)]
    for line in expected:
        left_out = [test for test in tests if line.kind == "unrun" and line.covers(name_of(test))]
        if left_out:
            print(f"not run {len(left_out)}: {line.reason}")
            tests = [test for test in tests if not line.covers(name_of(test))]
    return report(run(tests, expected, table), expected, groups)
