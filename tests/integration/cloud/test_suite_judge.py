"""The judge of others' suites fails on planted faults."""

import contextlib
import io
import unittest
from pathlib import Path

from harness import suite


def passes(test):
    pass


def skips(test):
    test.skipTest("the extension is absent")


def fails(test):
    test.fail("planted")


def case(name, *bodies, **more):
    methods = {f"test_{number}": body for number, body in enumerate(bodies)}
    return type(name, (unittest.TestCase,), {"__module__": "made", **methods, **more})


def judge(*cases, expected=""):
    """The lines with FAILED of a run in which group A must pass twice, and group B once."""
    tests = [test for each in cases for test in unittest.TestLoader().loadTestsFromTestCase(each)]
    groups = [suite.Group("A", "made.A.", 2), suite.Group("B", "made.B.", 1)]
    Path("expected").write_text(expected)
    with contextlib.redirect_stdout(io.StringIO()) as output:
        is_good = suite.judge(tests, Path("expected"), groups, Path("table"))

    failures = [line for line in output.getvalue().splitlines() if line.startswith("FAILED")]
    assert is_good == (not failures), output.getvalue()
    return failures


def test_enough_passes_are_good():
    assert judge(case("A", passes, passes, skips), case("B", passes)) == []


def test_a_skip_in_place_of_a_pass_fails_whatever_other_groups_pass():
    failures = judge(case("A", passes, skips), case("B", passes, passes, passes))
    assert failures == ["FAILED: A has 1 passes, and must have at least 2"]


def test_a_group_that_is_skipped_missing_or_excused_fails():
    def skip_class(cls):
        raise unittest.SkipTest("the service is absent")

    good = case("A", passes, passes)
    too_few = ["FAILED: B has 0 passes, and must have at least 1"]
    assert judge(good, case("B", passes, setUpClass=classmethod(skip_class))) == too_few
    assert judge(good) == too_few
    assert judge(good, case("B", fails), expected="fails made.B  excused") == too_few
    assert judge(good, case("B", passes), expected="unrun made.B  excused") == too_few


def test_an_unexpected_failure_fails_beside_enough_passes():
    assert judge(case("A", passes, passes, fails), case("B", passes)) == ["FAILED: made.A.test_2"]
