"""Each command that makes or copies something is killed at random points, and loses its source.

Its result is then absent or whole, its exit code says which, and a second run succeeds.
"""

import random

import pytest
import rados

from harness.built import IS_LONG, ROOT, seeds
from partial_work import commands
from partial_work.interruption import cut_at, kill_at, points_of
from partial_work.scenarios import SCENARIOS, Site

POINTS = 40 if IS_LONG else 3
ALL_SCENARIOS = [scenario for scenarios in SCENARIOS.values() for scenario in scenarios]


@pytest.fixture(scope="module")
def small_cluster(module_cluster):
    module_cluster.up("--osds 1 --osd-size 8G --cloud --fake-hypervisor")
    # A second run waits until the watch of the killed one has expired.
    module_cluster.ceph("config set osd osd_client_watch_timeout 8")
    return module_cluster


@pytest.fixture
def site(small_cluster, name, monkeypatch):
    monkeypatch.setenv("CEPH_CONF", str(small_cluster.conf))
    small_cluster.create_pool(name, pgs=1)
    with rados.Rados(conffile="") as client, client.open_ioctx(name) as ioctx:
        site = Site(small_cluster.dir, ioctx)
        yield site

    site.clean_up()
    small_cluster.remove_pool(name)


def test_each_command_of_the_program_has_one_entry():
    assert sorted([*SCENARIOS, *commands.without_scenario()]) == sorted(commands.of_program())


def test_the_tests_that_the_entries_name_exist():
    for command, test in commands.interrupted_elsewhere().items():
        path, _, function = test.partition("::")
        assert function in (ROOT / path).read_text(), command


@pytest.mark.parametrize("seed", seeds(range(1)))
@pytest.mark.parametrize("scenario", ALL_SCENARIOS, ids=lambda scenario: scenario.__name__)
def test_an_interrupted_command_leaves_its_result_absent_or_whole(site, scenario, seed):
    draws = random.Random(f"{scenario.__name__} {seed}")
    undisturbed = scenario(site)
    points = points_of(undisturbed)

    kills = [kill_at(scenario(site), point) for point in draws.sample(points, min(POINTS, len(points)))]
    assert any(kills), "each run ended before its kill"

    if undisturbed.cut_source:
        for point in draws.sample(points, min(POINTS, len(points))):
            cut_at(scenario(site), point)
