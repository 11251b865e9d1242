"""S3 on the shared cluster, or on a cluster of the test's own."""

from collections.abc import Callable, Iterator
from typing import Any

import pytest

from harness.cloud import Login
from harness.cluster import Cluster, read_exports
from harness.s3 import assert_clean, client


def use_s3rc(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    for variable, value in read_exports(cluster.dir / "s3rc").items():
        monkeypatch.setenv(variable, value)


@pytest.fixture(scope="session")
def shared_s3(shared_cluster: Cluster) -> Cluster:
    shared_cluster.up("--s3")
    return shared_cluster


@pytest.fixture(scope="module")
def store(shared_s3: Cluster) -> Iterator[None]:
    """The environment leads to the shared gateway. After a file's last test, the store must be clean."""
    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.setenv("CEPH_CONF", str(shared_s3.conf))
        use_s3rc(shared_s3, monkeypatch)

        yield
        assert_clean()


@pytest.fixture
def s3(store: None) -> Any:
    """A client of the user `admin`."""
    return client()


@pytest.fixture
def bucket(s3: Any, name: str) -> str:
    s3.create_bucket(Bucket=name)
    return name


@pytest.fixture
def project(cloud: Login, store: None, name: str) -> str:
    """The id of a new project, which has sent no request to S3."""
    return cloud.ok("POST", "/identity/v3/projects", {"project": {"name": name}})["project"]["id"]


@pytest.fixture
def own_s3(own_cluster: Callable[[], Cluster], monkeypatch: pytest.MonkeyPatch) -> Callable[[str], Cluster]:
    """For changes that cannot be undone. It takes further flags of `up`."""

    def make(flags: str) -> Cluster:
        cluster = own_cluster()
        cluster.up(f"--s3 --osd-size 2G {flags}")
        use_s3rc(cluster, monkeypatch)
        return cluster

    return make
