"""Turns a disk with LUKS2 partitions into a folder that compresses well, and back.

packed_disk.py pack|unpack DISK FOLDER PASSPHRASE-FILE

Encrypted zeros do not compress, and a new OSD has 60 MiB of them. So the folder has the written sectors as plain
text. XTS gives the same bytes when they are encrypted again, and a checksum of the whole disk proves that.
"""

import hashlib
import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes

SECTOR = 512
CHUNK = 1 << 20


def output(*words):
    return subprocess.run(words, check=True, stdout=subprocess.PIPE, text=True).stdout


def checksum(disk):
    with open(disk, "rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


class Partition:
    """Its positions are bytes from the start of the disk."""

    def __init__(self, file, entry, passphrase):
        start = entry["start"] * SECTOR
        self.end = start + entry["size"] * SECTOR
        with tempfile.NamedTemporaryFile() as header:
            header.write(os.pread(file.fileno(), 16 << 20, start))
            header.truncate(self.end - start)
            header.flush()
            dump = ["cryptsetup", "luksDump", "--batch-mode", header.name]
            metadata = json.loads(output(*dump, "--dump-json-metadata"))
            key = output(*dump, "--dump-volume-key", "--key-file", passphrase).partition("MK dump:")[2]

        [segment] = metadata["segments"].values()
        [slot] = metadata["keyslots"].values()
        assert segment["encryption"] == "aes-xts-plain64", segment
        self.cipher = algorithms.AES(bytes.fromhex(key))
        self.sector_size = segment["sector_size"]
        self.header_end = start + int(slot["area"]["offset"]) + int(slot["area"]["size"])
        self.content = start + int(segment["offset"])

    def convert(self, position, data, encrypts):
        converted = []
        for offset in range(0, len(data), self.sector_size):
            tweak = ((position + offset - self.content) // SECTOR).to_bytes(16, "little")
            cipher = Cipher(self.cipher, modes.XTS(tweak))
            context = cipher.encryptor() if encrypts else cipher.decryptor()
            converted.append(context.update(data[offset : offset + self.sector_size]))
        return b"".join(converted)


def partitions(file, passphrase):
    table = json.loads(output("sfdisk", "--json", file.name))["partitiontable"]
    return [Partition(file, entry, passphrase) for entry in table["partitions"]]


def written(file, start, end, unit):
    """The extents, as [position, length], whose units are not all zeros."""
    extents = []
    zeros = bytes(unit)
    for base in range(start, end, CHUNK):
        chunk = os.pread(file.fileno(), min(CHUNK, end - base), base)
        if chunk == bytes(len(chunk)):
            continue
        for offset in range(0, len(chunk), unit):
            if chunk[offset : offset + unit] == zeros:
                continue
            if extents and sum(extents[-1]) == base + offset:
                extents[-1][1] += unit
            else:
                extents.append([base + offset, unit])
    return extents


def pack(disk, folder, passphrase):
    folder.mkdir()
    index = {"size": disk.stat().st_size, "raw": [], "decrypted": []}
    with open(disk, "r+b", buffering=0) as file, open(folder / "extents", "wb") as extents:
        parts = partitions(file, passphrase)
        for part in parts:
            # cryptsetup fills the 16 MiB for further key slots with noise.
            os.pwrite(file.fileno(), bytes(part.content - part.header_end), part.header_end)

        starts = [0, *(part.end for part in parts)]
        ends = [*(part.content for part in parts), index["size"]]
        for start, end in zip(starts, ends, strict=True):
            index["raw"] += written(file, start, end, SECTOR)
        for position, length in index["raw"]:
            extents.write(os.pread(file.fileno(), length, position))

        for part in parts:
            index["decrypted"].append(written(file, part.content, part.end, part.sector_size))
            for position, length in index["decrypted"][-1]:
                extents.write(part.convert(position, os.pread(file.fileno(), length, position), encrypts=False))

    index["sha256"] = checksum(disk)
    (folder / "index.json").write_text(json.dumps(index))


def unpack(disk, folder, passphrase):
    index = json.loads((folder / "index.json").read_text())
    with open(disk, "w+b", buffering=0) as file, open(folder / "extents", "rb") as extents:
        file.truncate(index["size"])
        for position, length in index["raw"]:
            os.pwrite(file.fileno(), extents.read(length), position)

        for part, decrypted in zip(partitions(file, passphrase), index["decrypted"], strict=True):
            for position, length in decrypted:
                os.pwrite(file.fileno(), part.convert(position, extents.read(length), encrypts=True), position)

    assert checksum(disk) == index["sha256"], f"FAILED: {disk} is not the disk that was saved"


if __name__ == "__main__":
    {"pack": pack, "unpack": unpack}[sys.argv[1]](Path(sys.argv[2]), Path(sys.argv[3]), sys.argv[4])
