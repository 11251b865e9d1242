"""Reads the index of a stopped OSD as of its last checkpoint. `docs/design/formats/store.md` has the format."""

import io
import struct
from collections.abc import Iterator
from pathlib import Path
from typing import BinaryIO

UNIT = 4096
GENERATION_AT = 26
ROOT_AT = 91
HAS_MIRROR = 0x8000

OMAP = b"\x20"
DELTA_SEGMENT = b"\x70"


def take(source: BinaryIO, form: str) -> tuple[int, ...]:
    return struct.unpack(form, source.read(struct.calcsize(form)))


def take_blob(source: BinaryIO) -> bytes:
    return source.read(*take(source, "<I"))


def take_page(source: BinaryIO, device: BinaryIO) -> BinaryIO:
    """Follows a page reference."""
    _, count = take(source, "<IH")
    runs = [take(source, "<QI") for _ in range(count & ~HAS_MIRROR)]
    if count & HAS_MIRROR:
        [mirror_runs] = take(source, "<H")
        source.read(12 * mirror_runs)

    page = b""
    for first, units in runs:
        device.seek(first * UNIT)
        page += device.read(units * UNIT)
    return io.BytesIO(page)


def walk(page: BinaryIO, device: BinaryIO) -> Iterator[tuple[bytes, bytes]]:
    level, count = take(page, "<5xB2xI")
    for _ in range(count):
        key = take_blob(page)
        if level == 0:
            yield key, take_blob(page)
        else:
            yield from walk(take_page(page, device), device)


def read(osd: Path) -> dict[bytes, bytes]:
    with open(osd / "block", "rb") as device:
        superblocks = [device.read(UNIT) for _ in range(2)]
        newest = max(superblocks, key=lambda block: struct.unpack_from("<Q", block, GENERATION_AT))
        return dict(walk(take_page(io.BytesIO(newest[ROOT_AT:]), device), device))
