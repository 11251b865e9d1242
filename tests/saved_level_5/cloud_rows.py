"""The cloud's rows of level 5: those that the source has, those that must be saved, and those in a backup of the records.

`docs/design/formats/cloud-store.md` has the format.
"""

import base64
import hmac
import json
import re
import struct
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes

from harness.built import ROOT
from harness.cloud import Json
from harness.cluster import loligo
from saved_level_5.site import FOLDER

# Made right before the cloud was killed.
BACKUP = FOLDER / "cloud.backup"

# A table, and the new fields and variants that its rows must have. A new table has none: its rows count whole.
Formats = dict[str, list[str]]

# These stay as they are when the archive is opened.
LASTING: Formats = {
    "balancer/listeners/": ["header_spellings"],
    "compute/acme-certificates/": [],
    "compute/ceph-identity/": [],
    "compute/crash/": [],
    "compute/fence/": ["identity"],
    "compute/hinted/": [],
    "compute/host/": ["ratios"],
    "compute/memory-key/": [],
    "compute/migration/": ["is_rebalancing"],
    "compute/pci-inventory/": [],
    "compute/pci-offer/": [],
    "compute/rebalance/": [],
    "compute/server/": ["pvpanic", "free_page_reporting", "hotplug", "is_resized_live", "pci", "media"],
    "compute/uefi/": [],
    "identity/defaults/": [],
    "identity/user/": ["passcode_step", "authorization"],
    "image/image/": ["checksum"],
    "volume/snapshot/": ["former_boot"],
    "volume/transfer/": ["grantor"],
    "volume/volume/": ["is_tagged"],
}

# These end with their work, or with time.
PASSING: Formats = {
    "compute/screen/": ["grantor"],
    "compute/host-fault/": [],
    "compute/ordered-start/": [],
    "compute/server/": ["changing_cd", "Medium", "ReleaseCd", "AwaitSnapshot", "copy_of", "FrozenImage"],
    "compute/unchecked/": ["missing_volumes"],
    "network/former-address/": [],
    "network/withdrawn-router/": [],
    "volume/discard/": ["tag"],
    "volume/move/": ["mark"],
    "volume/server-snapshot/": ["for_clone"],
    "volume/unchecked/": [],
    "volume/volume/": ["found_id", "undo_snapshot"],
}

# These of them outlast the work: a token, a start delay, and the hosts that stay away.
STAYING = ("compute/screen/", "compute/ordered-start/", "compute/host-fault/")

# A field of tokens, which no store has.
NOT_STORED = {"session_end"}

NEW_TABLE = r'PREFIX: &\'static str = "(.*)";\s*const SINCE: .*V5;'
MIGRATED_FIELD = r'level: CloudLevel::V5,.*?shift_remove\("(\w+)"\)'
# The comment may be wrapped, and attributes may follow it. A variant may have another stored name.
LEVEL_IN_COMMENT = r"from[\s/]+(?:format[\s/]+)?level[\s/]+5\b.*\n(?:\s*(?:///|#\[).*\n)*"
COMMENTED_FIELD = LEVEL_IN_COMMENT + r'\s*(?:pub )?(\w+)(?:[:(,]| \{| = "(\w+)")'


def in_source() -> set[str]:
    """The tables of level 5, and the fields and variants for which a migration or a comment names that level."""
    found = set()
    for file in (ROOT / "crates/cloud/cloud-state/src").rglob("*.rs"):
        text = file.read_text()
        found.update(re.findall(NEW_TABLE, text))
        found.update(re.findall(MIGRATED_FIELD, text, re.DOTALL))
        found.update(stored or name for name, stored in re.findall(COMMENTED_FIELD, text, re.IGNORECASE))

    return found


def unseal(secret: bytes, sealed: bytes) -> bytes:
    """Decrypts AES-256-GCM-SIV with a nonce of zeros (RFC 8452), and leaves the tag unchecked."""

    def encrypt(key: bytes, blocks: list[bytes]) -> bytes:
        return Cipher(algorithms.AES(key), modes.ECB()).encryptor().update(b"".join(blocks))

    master = hmac.digest(secret, struct.pack("<Q", 5) + b"vault", "sha256")
    key = b"".join(encrypt(master, [struct.pack("<I12x", number)])[:8] for number in range(2, 6))

    text, tag = sealed[:-16], sealed[-16:]
    first = int.from_bytes(tag[:4], "little")
    rest = tag[4:15] + bytes([tag[15] | 0x80])
    stream = encrypt(key, [struct.pack("<I", (first + n) % 2**32) + rest for n in range(len(text) // 16 + 1)])
    return bytes(a ^ b for a, b in zip(text, stream, strict=False))


def read(backup: Path) -> dict[str, Json]:
    """The rows of the tables above, by their keys."""
    rest = backup.read_bytes().split(b"\n", 1)[1][:-32]
    fields = []
    while rest:
        [length] = struct.unpack_from("<I", rest)
        fields.append(rest[4 : 4 + length])
        rest = rest[4 + length :]

    newest = json.loads(fields[0])["secret"].split()[-1]
    secret = base64.urlsafe_b64decode(newest + "=")
    pairs = zip(map(bytes.decode, fields[1::2]), fields[2::2], strict=True)
    texts = {key: unseal(secret, value) for key, value in pairs if key.startswith((*LASTING, *PASSING))}
    rows = {key: json.loads(re.sub(rb"^v\d+ ", b"", text)) for key, text in texts.items()}

    # A deleted server's row expires.
    return {key: row for key, row in rows.items() if not (key.startswith("compute/server/") and row["ended"])}


def back_up(file: Path) -> None:
    loligo("cloud backup", file, "--dir", FOLDER / "cloud")


def present() -> dict[str, Json]:
    """Those of the running cloud."""
    with tempfile.TemporaryDirectory() as scratch:
        back_up(Path(scratch, "backup"))
        return read(Path(scratch, "backup"))


def values(row: Any, name: str) -> Iterator[Any]:
    """Of the fields and variants with this name, at any depth. A default does not count."""
    if row == name:
        yield row
    elif isinstance(row, list):
        for item in row:
            yield from values(item, name)
    elif isinstance(row, dict):
        for key, value in row.items():
            yield from [value] if key == name and value else values(value, name)


def select(rows: dict[str, Json], formats: Formats) -> dict[str, dict[str, Any]]:
    """For each format, what the rows have of it."""
    selected = {}
    for table, names in formats.items():
        own = {key: row for key, row in rows.items() if key.startswith(table)}
        if not names:
            selected[table] = own
        for name in names:
            selected[table + name] = {key: found for key, row in own.items() if (found := list(values(row, name)))}

    return selected


def absent(rows: dict[str, Json]) -> list[str]:
    return [name for formats in [LASTING, PASSING] for name, found in select(rows, formats).items() if not found]
