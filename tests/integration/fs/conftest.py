import contextlib

import pytest

from harness.file_system import Mounts


@pytest.fixture(scope="session")
def file_system(shared_cluster):
    shared_cluster.up("--fs")


@pytest.fixture
def mounts(file_system, cluster, tmp_path):
    with contextlib.closing(Mounts(tmp_path)) as mounts:
        yield mounts
