"""Starts the three stores, compares the sequences of LOLIGO_SEEDS, and shrinks each difference that is not listed.

With LOLIGO_RECORD=1 those shrunk sequences join the recorded ones, and so does one for each entry of the list that
has none yet.
"""

import os
import re
import sys
import tempfile
from pathlib import Path

from differential.engine import recorded
from differential.engine.campaign import Campaign
from differential.s3 import servers, themes
from differential.s3.iam_model import IamModel
from harness.built import ROOT, seeds

# The first few are enough to mend, and each takes seconds.
SHRUNK_MAX = 20


def our_operations() -> set[str]:
    """From the gateway's tables of S3, Swift, IAM and STS."""
    source = ROOT / "crates/gateway/s3-core/src"
    tables = (source / "operations.rs").read_text() + (source / "iam/actions/mod.rs").read_text()
    rows = re.findall(r"^    ([A-Z]\w+): [A-Z]\w+ [A-Z].*;$", tables, re.MULTILINE)
    return {*rows, "ListObjectsV2", "AssumeRole", "AssumeRoleWithWebIdentity", "GetSessionToken", "GetCallerIdentity"}


def record(campaign: Campaign, shrunk: list[recorded.Recording]) -> None:
    recordings = recorded.load(themes.RECORDED)
    replay = themes.campaign(campaign.ours, {})
    for recording in recordings:
        replay.check(recording)

    recordings += [campaign.shrink(campaign.listed[entry]) for entry in replay.stale() if entry in campaign.listed]
    recorded.save(themes.RECORDED, recordings + shrunk)


def main() -> int:
    with (
        tempfile.TemporaryDirectory(prefix="test.", dir="/tmp") as folder,
        servers.loligo() as ours,
        servers.radosgw(Path(folder)) as radosgw,
        servers.minio(Path(folder)) as minio,
    ):
        campaign = themes.campaign(ours, {"radosgw": radosgw, "minio": minio, "aws": IamModel()})
        for seed in seeds(range(20 * len(themes.ROTATION))):
            campaign.check(campaign.record(*themes.sequence(seed)))
        print(campaign.summary(our_operations()), campaign.faults(), sep="\n", flush=True)

        shrunk = [campaign.shrink(findings) for findings in list(campaign.unlisted.values())[:SHRUNK_MAX]]
        for recording in shrunk:
            print(recording.title, *recording.calls, sep="\n  ")
        if "LOLIGO_RECORD" in os.environ:
            record(campaign, shrunk)

    return 1 if campaign.unlisted else 0


if __name__ == "__main__":
    sys.exit(main())
