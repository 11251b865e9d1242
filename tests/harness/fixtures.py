"""The fixtures that all subjects share.

One cluster serves all tests of a run, and gains each service when the first test asks for it. A test on it uses
names of its own, and leaves every daemon running and every setting as it was. Any other test takes `own_cluster`.
"""

import re
import shutil
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
import rados

from harness.cloud import Login
from harness.cluster import Cluster
from harness.hooks import CLUSTERS, LAB_FOLDERS
from harness.network_lab import temporary_wire
from harness.process import Background, run


@pytest.fixture(autouse=True)
def tmp_path(monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """The test's working directory. Unlike pytest's own, its path is short enough for sockets, and it is removed."""
    folder = Path(tempfile.mkdtemp(prefix="test.", dir="/tmp"))
    monkeypatch.chdir(folder)
    yield folder
    shutil.rmtree(folder)


@pytest.fixture
def name(request: pytest.FixtureRequest) -> str:
    """A name for a pool, bucket or project that no other test has."""
    words = re.findall("[a-z0-9]+", request.node.name.removeprefix("test_").lower())
    return f"{'-'.join(words)[:30]}-{request.session.items.index(request.node)}"


@pytest.fixture
def background(tmp_path: Path) -> Iterator[Background]:
    processes = Background(tmp_path)
    yield processes
    processes.stop_all()


@pytest.fixture
def emulated(tmp_path):
    """Hides KVM in the mounts of this run, as the demo does. `up` would else build a guest to try it."""
    has_kvm = Path("/dev/kvm").exists()
    if has_kvm:
        (tmp_path / "kvm").touch(mode=0)
        run("mount --bind", tmp_path / "kvm", "/dev/kvm")

    yield
    if has_kvm:
        run("umount /dev/kvm")


@pytest.fixture(scope="session")
def shared_cluster() -> Iterator[Cluster]:
    """For fixtures that outlast a test. A test takes `cluster`."""
    cluster = Cluster()
    CLUSTERS.append(cluster)
    cluster.up("--osds 3 --osd-size 8G")
    # Tests choose their numbers of PGs.
    cluster.ceph("config set global osd_pool_default_pg_autoscale_mode off")

    yield cluster
    CLUSTERS.remove(cluster)
    cluster.remove()


@pytest.fixture
def cluster(shared_cluster: Cluster, monkeypatch: pytest.MonkeyPatch, request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """A monitor and three OSDs. CEPH_CONF leads to them."""
    monkeypatch.setenv("CEPH_CONF", str(shared_cluster.conf))
    earlier_failures = request.session.testsfailed
    yield shared_cluster

    # The daemons that a failed test has left dead would fail the later tests, too.
    has_failed = request.session.testsfailed > earlier_failures
    if has_failed and (shared_cluster.killed or shared_cluster.crashed()):
        shared_cluster.up()


@pytest.fixture
def pool(cluster: Cluster, name: str) -> Iterator[str]:
    """An empty replicated pool on the shared cluster."""
    cluster.create_pool(name)
    yield name
    cluster.remove_pool(name)


@pytest.fixture
def ioctx(pool: str) -> Iterator[rados.Ioctx]:
    """That pool, opened by stock's librados."""
    with rados.Rados(conffile="") as client, client.open_ioctx(pool) as ioctx:
        yield ioctx


@pytest.fixture
def own_cluster(monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[[], Cluster]]:
    """Makes clusters for this test alone, which are not up yet. CEPH_CONF leads to the newest."""
    made: list[Cluster] = []

    def make() -> Cluster:
        cluster = Cluster()
        made.append(cluster)
        CLUSTERS.append(cluster)
        monkeypatch.setenv("CEPH_CONF", str(cluster.conf))
        return cluster

    yield make
    for cluster in reversed(made):
        CLUSTERS.remove(cluster)
        cluster.remove()


@pytest.fixture(scope="module")
def module_cluster() -> Iterator[Cluster]:
    """A cluster for the tests of one file, which is not up yet. CEPH_CONF does not lead to it."""
    cluster = Cluster()
    CLUSTERS.append(cluster)

    yield cluster
    CLUSTERS.remove(cluster)
    cluster.remove()


def _wire() -> Iterator[Path]:
    """A network of its own for a test or a file, and the folder for a `network_lab.Lab`. No cluster is in reach of it."""
    with temporary_wire() as folder:
        LAB_FOLDERS.append(folder)
        yield folder
        LAB_FOLDERS.remove(folder)


wire = pytest.fixture(_wire, name="wire")
module_wire = pytest.fixture(_wire, name="module_wire", scope="module")


@pytest.fixture(scope="session")
def shared_cloud(shared_cluster: Cluster) -> Login:
    """For fixtures that outlast a test. A test takes `cloud`."""
    # Tests make users all the time.
    shared_cluster.configure_cloud("[identity]\npassword_hash_rounds = 4")
    shared_cluster.up("--cloud --fake-hypervisor --fake-vcpus 256 --fake-memory 256G")
    return Login.administrator(shared_cluster.dir)


@pytest.fixture
def cloud(shared_cloud: Login, cluster: Cluster) -> Login:
    """The administrator of a cloud on the shared cluster. Its hypervisor is a fake."""
    return shared_cloud


@pytest.fixture
def member(cloud: Login, name: str) -> Login:
    """A member of a new project of that cloud."""
    return cloud.new_member(name)
