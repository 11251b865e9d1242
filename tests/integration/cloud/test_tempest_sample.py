"""Debian's tempest on a part of each service. `cargo xtask clients cloud/tempest` runs all of it."""

import sys

from harness.built import ROOT
from harness.process import attempt, everything_printed


def test_the_sample_and_the_tests_of_trunks_pass(own_cluster):
    cluster = own_cluster()
    cluster.up("--osds 1 --osd-size 8G")
    cluster.configure_cloud((ROOT / "tests/harness/tempest/cloud.conf").read_text())
    cluster.up("--cloud --fake-hypervisor --fake-vcpus 256 --fake-memory 256G")

    # Tempest has global state and forks, so it gets a process of its own.
    words = [sys.executable, "-m", "harness.tempest", cluster.dir, "sample", "trunk"]
    done = attempt(*words, env={"PYTHONPATH": ROOT / "tests"}, limit=1500)
    print(everything_printed(done))
    assert done.returncode == 0
