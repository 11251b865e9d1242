"""The records of the releases, in `tests/releases`."""

import hashlib
from collections.abc import Callable
from pathlib import Path
from typing import Any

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


def unpack(cluster: Cluster, release: str, archive: str = "stores", records: Path = RECORDS) -> None:
    """Makes a new cluster the one that a release has saved."""
    run("tar -C", cluster.dir, "-xf", records / release / f"{archive}.tar.xz")
    for conf in cluster.dir.rglob("ceph.conf"):
        conf.write_text(conf.read_text().replace(SAVED_DIR, str(cluster.dir)))


def pattern(word: str, size: int) -> bytes:
    """Bytes that compress well, and differ from sector to sector."""
    sectors = (f"{word} {n}".encode().ljust(512, b".") for n in range(size // 512 + 1))
    return b"".join(sectors)[:size]


def digest(data: bytes) -> str:
    return f"{len(data)} {hashlib.sha256(data).hexdigest()}"


def differences(saved: Any, found: Any, ignored: Callable[[Any, Any], set[str]] | None = None, at: str = "") -> list[str]:
    """Where something that was saved is not found. A later release may add fields.

    `ignored` gives the keys that do not count in a pair of dicts.
    """
    if isinstance(saved, dict) and isinstance(found, dict):
        keys = sorted(saved.keys() - (ignored(saved, found) if ignored else set()))
        return [d for key in keys for d in differences(saved[key], found.get(key, "(absent)"), ignored, f"{at}/{key}")]
    if isinstance(saved, list) and isinstance(found, list) and len(saved) == len(found):
        return [d for n, item in enumerate(saved) for d in differences(item, found[n], ignored, f"{at}/{n}")]
    return [] if saved == found else [f"{at}: {saved!r} was saved, {found!r} is found"]
