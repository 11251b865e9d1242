"""The clusters that releases have saved with the formats of level 5 open with all their contents, also after a crash.

So does one that this program records, which keeps the recorder working from release to release.
"""

import json

import pytest

from harness.built import LOLIGO
from harness.cluster import loligo
from harness.hooks import CLUSTERS
from harness.process import run
from harness.releases import RECORDS, differences, releases_since, unpack
from harness.wait import wait_for, wait_until
from saved_level_5 import cloud_rows
from saved_level_5.cloud_rows import LASTING, NOT_STORED, PASSING
from saved_level_5.hosts import LATE
from saved_level_5.saved import Saved
from saved_level_5.site import FOLDER, Site, command

# Release 0.6 is the first that has saved it.
RELEASES = releases_since("0.5")[1:]
RECORDING_SECONDS = 1200


@pytest.fixture
def site(tmp_path, monkeypatch):
    """An empty folder at the saved cluster's path."""
    (tmp_path / "mnt" / FOLDER.name).mkdir(parents=True)
    run("mount --bind", tmp_path / "mnt", FOLDER.parent)
    site = Site()
    monkeypatch.setenv("CEPH_CONF", str(site.cluster.conf))
    CLUSTERS.extend(site.clusters)

    yield site
    for cluster in reversed(site.clusters):
        CLUSTERS.remove(cluster)
        if cluster.dir.exists():
            cluster.remove()
    run("umount --lazy", FOLDER.parent)


def check_that_rows_are_written_back_whole(saved_rows):
    """A new secret makes the cloud write each row from what it has read."""
    command("cloud replace-secret")
    found = cloud_rows.select(cloud_rows.present(), LASTING)
    assert differences(cloud_rows.select(saved_rows, LASTING), found) == []


def check(site, background):
    saved = Saved(site)
    contents = json.loads((FOLDER / "level_5.json").read_text())
    rows = cloud_rows.read(cloud_rows.BACKUP)
    assert cloud_rows.absent(rows) == []
    saved.storage.check_files()

    site.cluster.start("mon.a")
    saved.steward.check_keys()
    site.other.up()
    site.rebuilt.up()
    site.cluster.up("--steward")
    saved.storage.check_recovery()
    wait_for("what differs", lambda: differences(contents, saved.show()), [])

    wait_until("the storage's daemons to announce their level", lambda: "waits for" not in loligo("ceph format-level status"))
    loligo("ceph format-level finalize")
    site.cluster.kill(*site.cluster.daemons())
    site.cluster.up("--steward")
    wait_for("what differs after a crash", lambda: differences(contents, saved.show()), [])

    check_that_rows_are_written_back_whole(rows)
    # It gives the steward its key for the new secret.
    site.cluster.up("--steward")
    for part in saved.parts:
        part.use(background)

    # The cloud's level waits for each host's agent, and those end the interrupted work that is checked above.
    saved.hosts.start_fake_agents(background, LATE)
    wait_until("all daemons to announce their level", lambda: "waits for" not in command("finalize --dry-run"))
    contents = saved.show()
    command("finalize")
    site.cluster.kill(*site.cluster.daemons())
    site.cluster.up("--steward")
    wait_for("what differs at the cloud's new level", lambda: differences(contents, saved.show()), [])


def test_each_table_and_field_of_the_clouds_level_5_is_to_be_saved():
    saved = {name for formats in [LASTING, PASSING] for table, names in formats.items() for name in [table, *names]}
    in_source = cloud_rows.in_source()
    assert in_source - saved == NOT_STORED

    # The search itself still finds each kind.
    assert {"compute/uefi/", "ratios", "for_clone", "FrozenImage"} <= in_source


@pytest.mark.long
@pytest.mark.parametrize("release", [*RELEASES, "unreleased"])
def test_the_saved_cluster_holds_each_format_and_opens_whole(tmp_path, site, background, release):
    records = RECORDS if release in RELEASES else tmp_path
    if release not in RELEASES:
        (records / release).mkdir()
        run(RECORDS / "record-level-5.sh", release, LOLIGO, env={"RECORDS": records}, limit=RECORDING_SECONDS)

    unpack(site.cluster, release, "level-5", records)
    check(site, background)
