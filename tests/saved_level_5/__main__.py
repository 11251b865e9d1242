"""Fills the running cluster of `record-level-5.sh`, and kills it in the middle of its work."""

import json
import tempfile
from pathlib import Path

from harness.process import Background
from saved_level_5 import cloud_rows
from saved_level_5.saved import Saved
from saved_level_5.site import FOLDER, Site


def record(site: Site, background: Background) -> None:
    saved = Saved(site)

    for part in saved.parts:
        part.fill(background)
    (FOLDER / "level_5.json").write_text(json.dumps(saved.show(), indent=1))

    saved.steward.interrupt(background)
    saved.steward.check_keys()

    saved.hosts.interrupt()
    cloud_rows.back_up(cloud_rows.BACKUP)
    site.cluster.kill("cloud", "agent", "agent.2", "s3")
    missing = cloud_rows.absent(cloud_rows.read(cloud_rows.BACKUP))
    assert missing == [], f"the cloud has no rows with {missing}"

    saved.storage.start_osds()
    saved.hosts.lift_quota()
    saved.storage.interrupt()

    for cluster in site.clusters:
        cluster.down()
    saved.storage.check_files()


with tempfile.TemporaryDirectory(dir=FOLDER.parent) as scratch:
    processes = Background(Path(scratch))
    try:
        record(Site(), processes)
    finally:
        processes.stop_all()
