"""The parameters and headers that are drawn, by family. Those of `ODD_` lists should be refused or ignored."""

import base64
import hashlib
import zlib
from collections.abc import Sequence

from differential.s3.script import Input, document, header, parameter, signature, tag_set
from differential.s3.wire import content_md5

PAST = "Sat, 01 Jan 2000 00:00:00 GMT"
FUTURE = "Sun, 01 Jan 2090 00:00:00 GMT"
OTHER_ETAG = '"0123456789abcdef0123456789abcdef"'

# MinIO keeps keys as paths, so none is the folder of another.
KEYS = ["a.txt", "b c+d.txt", "docs/2024/report.pdf", "docs/2024/é ü.txt", "docs/index.html", "logs/x=1&y=2", "z%41~(1)"]
PREFIXES = ["", "docs", "docs/", "docs/2024/", "d", "b c", "logs/x=", "nothing/"]
MARKERS = ["a.txt", "b", "docs/2024/report.pdf", "docs/index.html", "zz"]

SIGNATURES = [signature("presigned"), signature("unsigned"), signature("v2")]
ODD_SIGNATURES = [signature(style) for style in ("wrong", "unknown", "expired", "skewed")]

ATTRIBUTES = [
    header("content-type", "text/plain"),
    header("content-type", "text/html; charset=UTF-8"),
    header("content-type", "application/x-www-form-urlencoded"),
    header("cache-control", "public, max-age=31536000"),
    header("content-disposition", 'attachment; filename="a b.txt"'),
    header("content-encoding", "gzip"),
    header("content-language", "de-CH"),
    header("expires", FUTURE),
    header("x-amz-meta-mtime", "1700000000.123"),
    header("x-amz-meta-s3cmd-attrs", "gid:0/mode:33188/uname:root"),
    header("x-amz-meta-two-words", "Some Words, and more"),
    header("x-amz-meta-long", "v" * 1500, "long"),
    header("x-amz-tagging", "team=red"),
    header("x-amz-tagging", "a%20b=c%2Fd&empty="),
    header("x-amz-storage-class", "STANDARD"),
    header("x-amz-website-redirect-location", "/other.html"),
    header("x-amz-acl", "private"),
    header("x-amz-acl", "bucket-owner-full-control"),
    header("x-amz-request-payer", "requester"),
]
ODD_ATTRIBUTES = [
    header("x-amz-storage-class", "UNKNOWN"),
    header("x-amz-tagging", "a=1&a=2"),
    header("x-amz-tagging", "&".join(f"k{number}=v" for number in range(11)), "eleven"),
    header("x-amz-tagging", f"{'k' * 129}=v", "long-key"),
    header("x-amz-meta-long", "v" * 9000, "too-long"),
    header("x-amz-acl", "unknown"),
    header("x-amz-object-lock-legal-hold", "ON"),
    header("x-amz-server-side-encryption", "unknown"),
]
ODD_BODIES = [header("content-md5", content_md5(b"other"), "other"), header("content-md5", "broken"), signature("other-body")]

RANGES = [header("range", f"bytes={span}") for span in ("0-0", "2-4", "3-", "-3", "-300", "1-99999")]
ODD_RANGES = [header("range", span) for span in ("bytes=9999999-", "bytes=-0", "bytes=4-2", "bytes=0-1,3-4", "lines=1-2")]
OVERRIDES = [
    parameter("response-cache-control", "no-cache"),
    parameter("response-content-disposition", 'attachment; filename="x y.txt"'),
    parameter("response-content-encoding", "identity"),
    parameter("response-content-language", "fr"),
    parameter("response-content-type", "image/png"),
    parameter("response-expires", FUTURE),
]

TAGS = [
    document("one", tag_set(("team", "red"))),
    document("two", tag_set(("a b", "c/d:e@f"), ("empty", ""))),
    document("letters", tag_set(("größe", "groß"))),
    document("ten", tag_set(*((f"k{number}", "v") for number in range(10)))),
]
ODD_TAGS = [
    document("none", tag_set()),
    document("twice", tag_set(("a", "1"), ("a", "2"))),
    document("empty-key", tag_set(("", "v"))),
    document("long-key", tag_set(("k" * 129, "v"))),
    document("long-value", tag_set(("k", "v" * 257))),
    document("fifty-one", tag_set(*((f"k{number:02}", "v") for number in range(51)))),
    document("broken", "<Tagging><TagSet>"),
]


def etag(body: str) -> str:
    return f'"{hashlib.md5(body.encode()).hexdigest()}"'


def conditions(current: str, prefix: str = "") -> list[Input]:
    """Each of HTTP's conditions, and the pairs whose precedence AWS documents. `current` is the object's ETag."""

    def both(label: str, first: Input, second: Input) -> Input:
        return Input(f"{prefix}if={label}", {**first.headers, **second.headers})

    matches = header(f"{prefix}if-match", current, "current")
    differs = header(f"{prefix}if-none-match", OTHER_ETAG, "other")
    is_same = header(f"{prefix}if-none-match", current, "current")
    is_newer = header(f"{prefix}if-modified-since", PAST, "past")
    is_older = header(f"{prefix}if-unmodified-since", PAST, "past")
    return [
        matches,
        differs,
        is_same,
        is_newer,
        is_older,
        header(f"{prefix}if-match", OTHER_ETAG, "other"),
        header(f"{prefix}if-match", current.strip('"'), "unquoted"),
        header(f"{prefix}if-modified-since", FUTURE, "future"),
        header(f"{prefix}if-unmodified-since", FUTURE, "future"),
        both("matches-but-modified", matches, is_older),
        both("same-but-modified", is_same, is_newer),
    ]


def listing(marker: str, limit: str = "max-keys", markers: Sequence[str] = MARKERS) -> list[Input]:
    return [
        *(parameter("prefix", prefix) for prefix in PREFIXES),
        *(parameter("delimiter", "/") for _ in range(4)),
        *(parameter(marker, key) for key in markers),
        *(parameter(limit, count) for count in ("1", "2", "3", "1000")),
    ]


def _reflected_crc(data: bytes, polynomial: int, size: int) -> bytes:
    ones = (1 << 8 * size) - 1
    crc = ones
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = (crc >> 1) ^ (polynomial * (crc & 1))
    return (crc ^ ones).to_bytes(size)


CHECKSUMS = {
    "CRC32": lambda data: zlib.crc32(data).to_bytes(4),
    "CRC32C": lambda data: _reflected_crc(data, 0x82F63B78, 4),
    "CRC64NVME": lambda data: _reflected_crc(data, 0x9A6C9329AC4BC9B5, 8),
    "SHA1": lambda data: hashlib.sha1(data).digest(),
    "SHA256": lambda data: hashlib.sha256(data).digest(),
    "SHA512": lambda data: hashlib.sha512(data).digest(),
}
MINIO_CHECKSUMS = [algorithm for algorithm in CHECKSUMS if algorithm != "SHA512"]


def digest(algorithm: str, body: str) -> str:
    return base64.b64encode(CHECKSUMS[algorithm](body.encode())).decode()


def checksum(algorithm: str, body: str, label: str = "right") -> Input:
    headers = {"x-amz-sdk-checksum-algorithm": algorithm, f"x-amz-checksum-{algorithm.lower()}": digest(algorithm, body)}
    return Input(f"checksum={label}-{algorithm}", headers)


def customer_key(letter: str, label: str, prefix: str = "x-amz-") -> Input:
    key = letter.encode() * 32
    values = {"algorithm": "AES256", "key": base64.b64encode(key).decode(), "key-md5": content_md5(key)}
    headers = {f"{prefix}server-side-encryption-customer-{part}": value for part, value in values.items()}
    return Input(f"{prefix}customer-key={label}", headers)
