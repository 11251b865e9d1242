"""Gives a store the index, trees and snapshots of a large disk's nightly backups.

The packs of the disk's chunks are hollow: a listing shows their right lengths, and they have no content that verifies.
"""

import base64
import hashlib
import json
import os
import random
import struct
from abc import ABC, abstractmethod
from pathlib import Path
from typing import Any

from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.poly1305 import Poly1305

from harness.memory_bucket import MemoryBucket

CHUNK_BYTES = 4 << 20
PART_CHUNKS = 4096
SEAL_BYTES = 32
# A pack of one blob also has a sealed header of one entry, and that header's length.
PACK_BYTES = CHUNK_BYTES + SEAL_BYTES + 37 + SEAL_BYTES + 4
INDEX_PACKS = 30_000
# ext4 allows 65,000.
LINKS = 30_000
TIME = "2020-01-01T00:00:00Z"


def sha256(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()


def counter_mode(key: bytes, nonce: bytes, data: bytes) -> bytes:
    return Cipher(algorithms.AES(key), modes.CTR(nonce)).encryptor().update(data)


class SyntheticStore(ABC):
    def __init__(self, stored_key: bytes, key_file: Path) -> None:
        self.unindexed: list[str] = []

        stored = json.loads(stored_key)
        salt = base64.b64decode(stored["salt"])
        user_key = hashlib.scrypt(key_file.read_bytes().strip(), salt=salt, n=stored["N"], r=stored["r"], p=stored["p"])
        sealed = base64.b64decode(stored["data"])
        master = json.loads(counter_mode(user_key[:32], sealed[:16], sealed[16:-16]))
        self.key, self.mac_k, self.mac_r = map(base64.b64decode, [master["encrypt"], master["mac"]["k"], master["mac"]["r"]])

    @abstractmethod
    def write(self, path: str, content: bytes) -> None: ...

    @abstractmethod
    def put_hollow_pack(self, pack: str) -> None: ...

    def seal(self, data: bytes) -> bytes:
        nonce = os.urandom(16)
        encrypted = counter_mode(self.key, nonce, data)
        return nonce + encrypted + Poly1305.generate_tag(self.mac_r + counter_mode(self.mac_k, nonce, bytes(16)), encrypted)

    def put_file(self, folder: str, text: str) -> None:
        sealed = self.seal(text.encode())
        self.write(f"{folder}/{sha256(sealed)}", sealed)

    def flush_index(self) -> None:
        if self.unindexed:
            self.put_file("index", f'{{"packs":[{",".join(self.unindexed)}]}}')
            self.unindexed = []

    def index(self, pack: str, blob: str, kind: str, length: int) -> None:
        self.unindexed.append(f'{{"id":"{pack}","blobs":[{{"id":"{blob}","type":"{kind}","offset":0,"length":{length}}}]}}')
        if len(self.unindexed) == INDEX_PACKS:
            self.flush_index()

    def put_chunk(self) -> str:
        chunk = random.randbytes(32).hex()
        self.put_hollow_pack(chunk)
        self.index(chunk, chunk, "data", CHUNK_BYTES + SEAL_BYTES)
        return chunk

    def put_tree(self, nodes: list[dict[str, Any]]) -> str:
        tree = json.dumps({"nodes": nodes}, separators=(",", ":")).encode() + b"\n"
        blob = self.seal(tree)
        header = self.seal(struct.pack("<BI", 1, len(blob)) + bytes.fromhex(sha256(tree)))
        file = blob + header + struct.pack("<I", len(header))

        pack = sha256(file)
        self.write(f"data/{pack[:2]}/{pack}", file)
        self.index(pack, sha256(tree), "tree", len(blob))
        return sha256(tree)

    def put_part(self, chunks: list[str]) -> str:
        size = len(chunks) * CHUNK_BYTES
        return self.put_tree([{"name": "data", "type": "file", "mode": 0o600, "mtime": TIME, "size": size, "content": chunks}])

    def add_disk(self, gib: int, nights: int) -> None:
        """A full disk, rounded up to whole parts, of which each night changes one chunk."""

        def folder(name: str, tree: str) -> dict[str, Any]:
            return {"name": name, "type": "dir", "mode": 1 << 31 | 0o700, "mtime": TIME, "subtree": tree}

        parts = []
        for _ in range(-(-gib // 16)):
            chunks = [self.put_chunk() for _ in range(PART_CHUNKS)]
            parts.append(self.put_part(chunks))

        for night in range(nights):
            if night:
                chunks[night % PART_CHUNKS] = self.put_chunk()
                parts[-1] = self.put_part(chunks)
            disk = self.put_tree([folder(f"{n:06}", part) for n, part in enumerate(parts)])
            top = self.put_tree([folder("disk", disk)])

            self.flush_index()
            snapshot = {"time": TIME, "tree": top, "paths": ["/rbd/old/disk"], "hostname": "old", "tags": ["schedule=old"]}
            self.put_file("snapshots", json.dumps(snapshot))


class SyntheticFolder(SyntheticStore):
    """Its hollow packs are hard links of a sparse file."""

    def __init__(self, folder: Path, key_file: Path) -> None:
        [stored_key] = (folder / "keys").iterdir()
        super().__init__(stored_key.read_bytes(), key_file)
        self.folder = folder
        self.hollow_packs = 0
        self.model = ""

        for name in ["index", "snapshots", *(f"data/{n:02x}" for n in range(256))]:
            (folder / name).mkdir(parents=True, exist_ok=True)

    def write(self, path: str, content: bytes) -> None:
        (self.folder / path).write_bytes(content)

    def put_hollow_pack(self, pack: str) -> None:
        path = f"{self.folder}/data/{pack[:2]}/{pack}"
        if self.hollow_packs % LINKS:
            os.link(self.model, path)
        else:
            self.model = path
            with open(path, "wb") as file:
                file.truncate(PACK_BYTES)
        self.hollow_packs += 1


class SyntheticBucket(SyntheticStore):
    """A store under a prefix of a mock's bucket."""

    def __init__(self, bucket: MemoryBucket, prefix: str, key_file: Path) -> None:
        [stored_key] = [content for key, content in bucket.files.items() if key.startswith(f"{prefix}/keys/")]
        super().__init__(stored_key, key_file)
        self.bucket = bucket
        self.prefix = prefix
        bucket.hollow_bytes = PACK_BYTES

    def write(self, path: str, content: bytes) -> None:
        self.bucket.files[f"{self.prefix}/{path}"] = content

    def put_hollow_pack(self, pack: str) -> None:
        self.bucket.hollow[f"{self.prefix}/data/{pack[:2]}/"].append(pack)

    def add_disk(self, gib: int, nights: int) -> None:
        super().add_disk(gib, nights)
        for names in self.bucket.hollow.values():
            names.sort()
