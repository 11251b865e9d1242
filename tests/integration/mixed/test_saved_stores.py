"""The stores that each release wrote open with all their contents: as they are, finalized, and after a crash.

So do its exported PG and the backup of its cloud.
"""

import re
import struct
import sys

import pytest

from harness.built import LOLIGO, ROOT
from harness.cluster import loligo
from harness.process import run
from harness.releases import releases_since, unpack
from harness.wait import wait_for, wait_until

# The programs that have filled the saved clusters also check them.
SUPPORT = ROOT / "tests/clients/mixed/support"

ARCHIVES = [(release, "stores") for release in releases_since("0.1")]
ARCHIVES += [(release, "block-db") for release in releases_since("0.4")]


def check_contents(cluster):
    env = {"LOLIGO": LOLIGO, "PYTHONPATH": f"{ROOT}/tests/clients:{ROOT}/tests"}

    def check(program):
        run(sys.executable, "-B", SUPPORT / program, "check", cluster.dir, env=env)

    check("contents.py")
    if (cluster.dir / "services.json").exists():
        check("services.py")
    if (cluster.dir / "level_3.json").exists():
        # It scrubs a PG that is reported clean, and that report must not be from before the start.
        cluster.wait_until_clean()
        check("level_3.py")


def superblock_levels(cluster):
    """The format levels in both superblocks of osd.0."""
    with open(cluster.dir / "osd/ceph-0/block", "rb") as block:
        head = block.read(8192)

    return [struct.unpack_from("<H", head, superblock + 8)[0] for superblock in (0, 4096)]


def ceph_releases(cluster):
    """The releases of Ceph that the maps and the daemons name."""
    reports = [cluster.ceph(report) for report in ["osd dump", "mon dump", "versions"]]
    return set(re.findall("pacific|tentacle", "".join(reports)))


def finalize(cluster):
    def can_finalize():
        return "waits for" not in loligo("finalize --dry-run --dir", cluster.dir)

    wait_until("all daemons to announce their level", can_finalize)
    loligo("finalize --dir", cluster.dir)


def wait_until_finalized(cluster):
    newest = cluster.query("format-level status")["newest"]
    wait_for("the levels of the OSD's store", lambda: superblock_levels(cluster), [newest, newest])


def crash(cluster):
    if (cluster.dir / "cloud.json").exists():
        cluster.kill("agent", "cloud")
    if (cluster.dir / "services.json").exists():
        cluster.kill("mds.a", "mds.b")
    cluster.kill("mon.a", "osd.0")


@pytest.mark.parametrize("release, archive", ARCHIVES)
def test_the_stores_open_as_they_are_and_after_finalizing_and_a_crash(own_cluster, release, archive):
    cluster = own_cluster()
    unpack(cluster, release, archive)
    saved_levels = superblock_levels(cluster)
    level = saved_levels[0]

    cluster.up()
    check_contents(cluster)
    if archive == "block-db":
        assert cluster.query("osd metadata 0")["bluefs_dedicated_db"] == "1"

    # Nothing is raised before finalizing.
    assert cluster.query("format-level status")["in_use"] == level
    assert superblock_levels(cluster) == saved_levels
    assert ceph_releases(cluster) == {"pacific" if level < 4 else "tentacle"}

    finalize(cluster)
    crash(cluster)
    cluster.up()
    check_contents(cluster)
    assert ceph_releases(cluster) == {"tentacle"}

    parts = loligo("finalize --dir", cluster.dir).splitlines()
    assert [part for part in parts if "there is nothing to finalize" not in part] == []
    wait_until_finalized(cluster)


# Release 0.3 is the first that has saved both.
@pytest.mark.parametrize("release", releases_since("0.3"))
def test_the_exported_pg_is_imported_and_the_cloud_is_restored_from_its_backup(own_cluster, release):
    cluster = own_cluster()
    unpack(cluster, release)
    cluster.up()
    finalize(cluster)
    wait_until_finalized(cluster)

    placement = cluster.query("osd map exported object")
    tool = ["objectstore-tool --data-path", cluster.dir / f"osd/ceph-{placement['acting_primary']}"]
    cluster.down()
    loligo(*tool, "--op", "export-remove", "--pgid", placement["pgid"], "--file", "removed")
    loligo(*tool, "--op", "import", "--file", cluster.dir / "pg.export")

    (cluster.dir / "cloud").rename(cluster.dir / "cloud.old")
    loligo("cloud restore", cluster.dir / "cloud.backup", "--dir", cluster.dir / "cloud")

    cluster.up()
    check_contents(cluster)
