"""Starts Zed and loligo, compares the sequences of LOLIGO_SEEDS, and shrinks each difference that is not listed.

LOLIGO_ZED names a folder that keeps Zed's databases, and its answers to each seed, for the next run. With
LOLIGO_RECORD=1 the shrunk sequences join `recorded_long.jsonl`, and so does one for each entry of the list that has none.
"""

import os
import sys
import tempfile
from collections import Counter
from pathlib import Path

from differential.cloud import tester, zed
from differential.cloud.decks import THEMES
from differential.cloud.sides import Loligo, Stock
from differential.engine import recorded
from differential.engine.campaign import Campaign
from harness.built import seeds
from harness.cluster import Cluster

# The first few are enough to mend, and each takes about a minute.
SHRUNK_MAX = 5


def record(campaign: Campaign, ours: Loligo, shrunk: list[recorded.Recording]) -> None:
    recordings = recorded.load(tester.RECORDED_LONG)
    replay = tester.campaign(ours)
    for recording in recorded.load(tester.RECORDED) + recordings:
        replay.check(recording)

    # Each sequence costs a restart, so one shows as many entries as it can.
    wanted = [campaign.listed[entry] for entry in replay.stale() if entry in campaign.listed]
    while wanted:
        titles = Counter(title for findings in wanted for title in {finding.recording.title for finding in findings})
        best = max(sorted(titles), key=titles.__getitem__)
        firsts = [next((finding for finding in findings if finding.recording.title == best), None) for findings in wanted]
        recordings.append(tester.cut(campaign, [finding for finding in firsts if finding]))
        wanted = [findings for findings, first in zip(wanted, firsts, strict=True) if not first]

    recorded.save(tester.RECORDED_LONG, recordings + shrunk)


def compare(ours: Loligo, stock: Stock) -> int:
    campaign = tester.campaign(ours, stock)
    for count, seed in enumerate(seeds(range(4 * len(THEMES))), start=1):
        campaign.check(tester.cached(stock.zed.dir / "answers", stock, seed))
        if count % len(THEMES) == 0:
            print(f"{campaign.sent} calls, {len(campaign.unlisted)} unlisted differences", flush=True)

    print(tester.coverage(campaign, tester.shared_routes(ours)), campaign.faults(), sep="\n", flush=True)

    shrunk = [tester.shrink(campaign, findings) for findings in list(campaign.unlisted.values())[:SHRUNK_MAX]]
    for recording in shrunk:
        print(recording.title, *recording.calls, sep="\n  ")
    if "LOLIGO_RECORD" in os.environ:
        record(campaign, ours, shrunk)

    return 1 if campaign.unlisted else 0


def main() -> int:
    with tempfile.TemporaryDirectory(prefix="test.", dir="/tmp") as folder:
        with zed.running(Path(os.environ.get("LOLIGO_ZED", folder)).resolve()) as stock:
            cluster = Cluster()
            try:
                return compare(Loligo(cluster), Stock(stock))
            finally:
                cluster.remove()


if __name__ == "__main__":
    sys.exit(main())
