"""The records of the releases, in `tests/releases`."""

from harness.built import ROOT
from harness.cluster import Cluster
from harness.process import run

RECORDS = ROOT / "tests/releases"

# Where each saved cluster believes that it lies.
SAVED_DIR = "/tmp/loligo-saved"


def releases_since(first: str) -> list[str]:
    """That release, and all later ones."""
    lines = (RECORDS / "releases.txt").read_text().splitlines()
    numbers = [line.split()[0] for line in lines if not line.startswith("#")]
    return numbers[numbers.index(first) :]


def unpack(cluster: Cluster, release: str, archive: str = "stores") -> None:
    """Makes a new cluster the one that a release has saved."""
    run("tar -C", cluster.dir, "-xf", RECORDS / release / f"{archive}.tar.xz")
    for conf in cluster.dir.rglob("ceph.conf"):
        conf.write_text(conf.read_text().replace(SAVED_DIR, str(cluster.dir)))
