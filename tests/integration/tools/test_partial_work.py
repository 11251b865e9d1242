"""Each command that makes or copies something is killed at random points, and loses its source.

Its result is then absent or whole, its exit code says which, and a second run succeeds.
"""

import os
import random
import signal
from pathlib import Path

import pytest
import rados

from harness.built import IS_LONG, LOLIGO, ROOT, seeds
from harness.process import attempt, run
from partial_work import cloud_scenarios, commands, mirror_scenarios, s3_scenarios  # noqa: F401
from partial_work.interruption import cut_at, kill_at, points_of
from partial_work.scenarios import IN_CI, SCENARIOS, Site

POINTS_IN_CI = 3
# It stands in for dpkg-deb, and ends halfway, together with its caller.
DYING_PACKER = """#!/bin/bash
echo part >"${@: -1}"
kill -KILL $PPID
"""
ALL_SCENARIOS = [
    pytest.param(scenario, id=scenario.__name__, marks=[] if scenario in IN_CI else [pytest.mark.long])
    for scenarios in SCENARIOS.values()
    for scenario in scenarios
]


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
@pytest.mark.parametrize("scenario", ALL_SCENARIOS)
def test_an_interrupted_command_leaves_its_result_absent_or_whole(site, scenario, seed):
    draws = random.Random(f"{scenario.__name__} {seed}")
    undisturbed = scenario(site)
    points = points_of(undisturbed)
    count = min(undisturbed.most_points if IS_LONG else POINTS_IN_CI, len(points))

    kills = [kill_at(scenario(site), point) for point in draws.sample(points, count)]
    assert any(kills), "each run ended before its kill"

    if undisturbed.cut_source:
        for point in draws.sample(points, count):
            cut_at(scenario(site), point)


@pytest.mark.long
def test_a_package_that_is_interrupted_while_it_is_packed_is_absent(tmp_path):
    """Another program writes the file, so no call of ours falls into that time."""
    Path("dpkg-deb").write_text(DYING_PACKER)
    Path("dpkg-deb").chmod(0o755)
    command = [LOLIGO, "package", "--uncompressed", "--out", "out"]

    killed = attempt(*command, env={"PATH": f"{tmp_path}:{os.environ['PATH']}"})
    assert killed.returncode == -signal.SIGKILL
    assert not list(Path("out").glob("*.deb"))

    assert "/usr/bin/loligo" in run("dpkg-deb --contents", run(*command).strip())
