"""The sequence of a seed, and the campaign that judges it."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import Path

from differential.engine import known
from differential.engine.calls import Call
from differential.engine.campaign import Campaign
from differential.engine.sides import Side
from differential.s3 import access, buckets, iam, iam_model, objects, swift, uploads, versions
from differential.s3.script import BOTH, MINIO, MODEL, RADOSGW, Script

KNOWN = Path(__file__).with_name("known.toml")
RECORDED = Path(__file__).with_name("recorded.jsonl")

# Each theme with its oracles, and with its share of the seeds.
THEMES = [
    (objects.plain, BOTH, 5),
    (versions.versions, BOTH, 2),
    (uploads.uploads, BOTH, 2),
    (versions.locks, BOTH, 1),
    (uploads.checksums, MINIO, 1),
    (uploads.customer_keys, RADOSGW, 1),
    (buckets.settings, BOTH, 1),
    (buckets.cors, RADOSGW, 1),
    (buckets.quotas, RADOSGW, 1),
    (access.acls, RADOSGW, 2),
    (access.public_policies, BOTH, 2),
    (access.named_policies, RADOSGW, 1),
    (access.limited_keys, MINIO, 2),
    (access.roles, RADOSGW, 1),
    (swift.swift, RADOSGW, 2),
    (iam.iam, MODEL, 3),
]
ROTATION = [(theme, oracles) for theme, oracles, share in THEMES for _ in range(share)]


def sequence(seed: int) -> tuple[str, list[Call]]:
    """Its title, and its calls."""
    theme, oracles = ROTATION[seed % len(ROTATION)]
    script = Script(seed, oracles)
    theme(script)
    return f"seed {seed} ({theme.__name__})", script.calls


def is_harmless_extra(call: Call, fact: str) -> bool:
    """The model of IAM tells only a part of each answer, and MinIO only the key of an IAM user."""
    if call.operation == "CreateAccessKey":
        return True
    return "aws" in call.arguments["oracles"] and not (call.operation.startswith("List") and iam_model.LISTS.fullmatch(fact))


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
    return Campaign(ours, known.load(KNOWN), oracles, is_harmless_extra, simpler)
