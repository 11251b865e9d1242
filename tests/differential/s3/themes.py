"""The sequence of a seed, and the campaign that judges it."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import Path

from differential.engine import known
from differential.engine.calls import Answer, Call
from differential.engine.campaign import Campaign
from differential.engine.sides import Side
from differential.s3 import access, buckets, iam, objects, ownership, swift, uploads, versions
from differential.s3.script import BOTH, IAM_MODEL, MINIO, MINIO_TLS, RADOSGW, S3_MODEL, Script

KNOWN = Path(__file__).with_name("known.toml")
RECORDED = Path(__file__).with_name("recorded.jsonl")

# Each theme with its oracles, and with its share of the seeds.
THEMES = [
    (objects.plain, BOTH, 5),
    (objects.odd_keys, RADOSGW, 1),
    (versions.versions, BOTH, 2),
    (uploads.uploads, BOTH, 2),
    (versions.locks, BOTH, 1),
    (uploads.checksums, MINIO, 1),
    (uploads.customer_keys, RADOSGW + MINIO_TLS, 1),
    (buckets.settings, BOTH, 1),
    (buckets.cors, RADOSGW, 1),
    (buckets.quotas, RADOSGW, 1),
    (buckets.notifications, RADOSGW, 1),
    (ownership.ownership, S3_MODEL, 1),
    (access.acls, RADOSGW, 3),
    (access.public_policies, BOTH, 2),
    (access.named_policies, RADOSGW, 2),
    (access.limited_keys, MINIO, 2),
    (access.roles, RADOSGW, 1),
    (swift.swift, RADOSGW, 2),
    (iam.iam, IAM_MODEL, 4),
    (iam.web_identities, IAM_MODEL, 1),
]
ROTATION = [(theme, oracles) for theme, oracles, share in THEMES for _ in range(share)]


def sequence(seed: int) -> tuple[str, list[Call]]:
    """Its title, and its calls."""
    theme, oracles = ROTATION[seed % len(ROTATION)]
    script = Script(seed, oracles)
    theme(script)
    return f"seed {seed} ({theme.__name__})", script.calls


def is_harmless_extra(call: Call, fact: str) -> bool:
    """A session stands in for an IAM user at MinIO, so nothing is known of the user's key."""
    return call.operation == "CreateAccessKey" and "minio" in call.arguments["oracles"]


def is_denial(call: Call, answer: Answer) -> bool:
    """The owner is MinIO's root user, whom nothing is denied."""
    return call.caller != "owner" and answer.outcome.startswith(("401", "403"))


def simpler(call: Call) -> Iterator[Call]:
    """Leaves out a header or a parameter that has a trait of its own."""
    for trait in call.traits:
        name = trait.partition("=")[0]
        for part in ("headers", "query"):
            if name in call.arguments.get(part, {}):
                rest = {other: value for other, value in call.arguments[part].items() if other != name}
                traits = tuple(other for other in call.traits if other != trait)
                yield replace(call, arguments={**call.arguments, part: rest}, traits=traits)


def campaign(ours: Side, oracles: Mapping[str, Side]) -> Campaign:
    return Campaign(ours, known.load(KNOWN), oracles, is_harmless_extra, simpler, is_denial)
