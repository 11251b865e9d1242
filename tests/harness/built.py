"""What a run is given: what cargo has built and xtask has fetched, its form, and its seeds.

A variable of the same name overrides each path.
"""

import os
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TARGET = ROOT / "target"

LOLIGO = Path(os.environ.get("LOLIGO", TARGET / "debug/loligo"))
# Our librados and librbd, for LD_LIBRARY_PATH.
CLIENT_LIB = Path(os.environ.get("CLIENT_LIB", TARGET / "debug/client-lib"))
EXAMPLES = Path(os.environ.get("EXAMPLES", TARGET / "debug/examples"))
# Debian's kernel and busybox, unpacked.
GUEST_KERNEL = Path(os.environ.get("GUEST_KERNEL", TARGET / "guest-kernel"))
# The Python of an environment with Playwright.
BROWSER_PYTHON = Path(os.environ.get("BROWSER_PYTHON", TARGET / "tools/python/browser/bin/python"))

IS_LONG = "LOLIGO_LONG" in os.environ


def seeds(sample: range) -> range:
    """The seeds of a random test: its sample, unless LOLIGO_SEEDS names others, as in `783` or `1000..2000`."""
    if "LOLIGO_SEEDS" not in os.environ:
        return sample

    first, _, end = os.environ["LOLIGO_SEEDS"].partition("..")
    return range(int(first), int(end) if end else int(first) + 1)
