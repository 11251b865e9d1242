"""Starts the stores, compares the sequences of LOLIGO_SEEDS, and shrinks each difference that is not listed.

With LOLIGO_RECORD=1 those shrunk sequences join the recorded ones, and so does one for each entry of the list that
has none yet. The oracles then also answer the recorded sequences anew.
"""

import os
import re
import sys
import tempfile
from pathlib import Path

from differential.engine import recorded
from differential.engine.campaign import Campaign
from differential.s3 import servers, themes
from harness.built import ROOT, seeds

# The first few are enough to mend, and each takes seconds.
SHRUNK_MAX = 20
# A whole run has so many sequences, and must compare so many calls.
SEQUENCES = 560
COMPARED_MIN = 50_000


def our_operations() -> set[str]:
    """From the gateway's tables of S3, Swift, IAM and STS."""
    source = ROOT / "crates/gateway/s3-core/src"
    tables = (source / "operations.rs").read_text() + (source / "iam/actions/mod.rs").read_text()
    rows = re.findall(r"^    ([A-Z]\w+): [A-Z]\w+ [A-Z].*;$", tables, re.MULTILINE)
    return {*rows, "ListObjectsV2", "AssumeRole", "AssumeRoleWithWebIdentity", "GetSessionToken", "GetCallerIdentity"}


def record(campaign: Campaign, shrunk: list[recorded.Recording]) -> None:
    recordings = [campaign.record(old.title, old.calls) for old in recorded.load(themes.RECORDED)]
    replay = themes.campaign(campaign.ours, {})
    for recording in recordings:
        replay.check(recording)

    recordings += [campaign.shrink(campaign.listed[entry]) for entry in replay.stale() if entry in campaign.listed]
    recorded.save(themes.RECORDED, recordings + shrunk)


def main() -> int:
    wanted = seeds(range(SEQUENCES))
    with (
        tempfile.TemporaryDirectory(prefix="test.", dir="/tmp") as folder,
        servers.loligo() as ours,
        servers.oracles(Path(folder)) as oracles,
    ):
        campaign = themes.campaign(ours, oracles)
        for seed in wanted:
            campaign.check(campaign.record(*themes.sequence(seed)))

        # It only makes a sequence's users.
        campaign.sent -= campaign.compared.pop("Begin")
        del campaign.succeeded["Begin"]
        print(campaign.summary(our_operations()), *campaign.unproved, campaign.faults(), sep="\n", flush=True)

        shrunk = [campaign.shrink(findings) for findings in list(campaign.unlisted.values())[:SHRUNK_MAX]]
        for recording in shrunk:
            print(recording.title, *recording.calls, sep="\n  ")
        if "LOLIGO_RECORD" in os.environ:
            record(campaign, shrunk)

    if len(wanted) >= SEQUENCES and campaign.compared.total() < COMPARED_MIN:
        print(f"Fewer than {COMPARED_MIN} calls were compared.")
        return 1
    return 1 if campaign.unlisted else 0


if __name__ == "__main__":
    sys.exit(main())
