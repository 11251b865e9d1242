"""What the differential tester has recorded from Zed, replayed without it."""

import pytest

from differential.cloud import tester
from differential.cloud.decks import OPERATIONS
from differential.cloud.draw import called
from differential.cloud.sides import Loligo
from differential.engine import known, recorded
from harness.built import ROOT


@pytest.fixture(scope="module")
def ours(module_cluster):
    return Loligo(module_cluster)


def test_the_recorded_sequences_differ_only_as_listed_and_show_each_entry(ours):
    campaign = tester.campaign(ours)
    for recording in recorded.load(tester.RECORDED):
        campaign.check(recording)

    if campaign.unlisted:
        pytest.fail(campaign.faults())
    assert not campaign.stale(), "these entries no longer differ, or have no recording"


def test_each_route_that_both_have_is_drawn(ours):
    routes = tester.shared_routes(ours)
    drawn = {tester.route_of(operation.title, routes) for operation in OPERATIONS}
    assert routes - drawn == {route for route in routes if tester.NOT_DRAWN.fullmatch(route)}


def test_each_step_that_follows_an_operation_exists():
    steps = {step.rpartition(":")[2] for operation in OPERATIONS for step in f"{operation.then} {operation.at_once}".split()}
    assert {step for step in steps if not called(step)} == set()


def test_the_manual_has_the_list():
    known.check_page(ROOT / "docs/reference/compatibility-cloud.md", tester.KNOWN)
