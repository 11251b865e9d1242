"""Draws policies from IAM's grammar. Each varies one element of a plain statement, which its traits name."""

import json
from typing import Any

from differential.engine.calls import ref
from differential.s3.script import Script

BUCKET = f"arn:aws:s3:::{ref('one')}"
SITE = "https://www.example.com/"
READS = ["s3:GetObject"]
EVERYTHING = [BUCKET, f"{BUCKET}/*"]

ACTIONS = {
    "one": {"Action": "s3:GetObject"},
    "list": {"Action": ["s3:GetObject", "s3:PutObject", "s3:ListBucket"]},
    "prefix": {"Action": "s3:Get*"},
    "all": {"Action": "s3:*"},
    "delete": {"Action": "s3:DeleteObject"},
    "tags": {"Action": ["s3:GetObjectTagging", "s3:PutObjectTagging"]},
    "uploads": {"Action": ["s3:ListBucketMultipartUploads", "s3:GetBucketLocation"]},
    "inverted": {"NotAction": ["s3:DeleteObject", "s3:PutObject"]},
}
RESOURCES = {
    "bucket": {"Resource": BUCKET},
    "objects": {"Resource": f"{BUCKET}/*"},
    "folder": {"Resource": f"{BUCKET}/docs/*"},
    "suffix": {"Resource": f"{BUCKET}/*.txt"},
    "letter": {"Resource": f"{BUCKET}/?.txt"},
    "key": {"Resource": f"{BUCKET}/a.txt"},
    "inverted": {"NotResource": f"{BUCKET}/docs/*"},
}
# An operator, a key and a value, and the action whose requests have that key.
CONDITIONS: list[tuple[str, str, Any, str]] = [
    *((operator, "aws:Referer", SITE, "s3:GetObject") for operator in ("StringEquals", "StringNotEquals")),
    *((f"String{no}EqualsIgnoreCase", "aws:Referer", SITE.upper(), "s3:GetObject") for no in ("", "Not")),
    *((f"String{no}Like", "aws:Referer", "https://*.example.com/*", "s3:GetObject") for no in ("", "Not")),
    ("StringLike", "aws:Referer", ["https://example.???/", "x"], "s3:GetObject"),
    ("StringEqualsIfExists", "aws:Referer", SITE, "s3:GetObject"),
    ("StringLike", "aws:UserAgent", "backup/*", "s3:GetObject"),
    *(("Null", "aws:Referer", flag, "s3:GetObject") for flag in ("true", "false")),
    *(("Null", "s3:x-amz-storage-class", flag, "s3:PutObject") for flag in ("true", "false")),
    *(("Bool", "aws:SecureTransport", flag, "s3:GetObject") for flag in ("true", "false")),
    *((f"{no}IpAddress", "aws:SourceIp", net, "s3:GetObject") for no in ("", "Not") for net in ("127.0.0.0/8", "192.0.2.0/24")),
    *(
        (f"Date{test}", "aws:CurrentTime", f"{year}-01-01T00:00:00Z", "s3:GetObject")
        for test in ("Equals", "NotEquals", "LessThan", "LessThanEquals", "GreaterThan", "GreaterThanEquals")
        for year in (2001, 2090)
    ),
    *(
        (f"Numeric{test}", "s3:max-keys", "2", "s3:ListBucket")
        for test in ("Equals", "NotEquals", "LessThan", "LessThanEquals", "GreaterThan", "GreaterThanEquals")
    ),
    ("StringEquals", "s3:prefix", ["docs/", "logs/"], "s3:ListBucket"),
    ("StringLike", "s3:prefix", "docs/*", "s3:ListBucket"),
    ("StringEquals", "s3:delimiter", "/", "s3:ListBucket"),
    ("StringEquals", "s3:ExistingObjectTag/team", "red", "s3:GetObject"),
    ("StringEquals", "s3:x-amz-storage-class", "STANDARD", "s3:PutObject"),
    ("StringEquals", "s3:RequestObjectTag/team", "red", "s3:PutObject"),
    ("ForAllValues:StringEquals", "s3:RequestObjectTagKeys", ["team", "size"], "s3:PutObject"),
    ("ForAnyValue:StringEquals", "s3:RequestObjectTagKeys", ["team", "size"], "s3:PutObject"),
]
MALFORMED = {
    "effect": {"Effect": "Permit"},
    "action": {"Action": "s3:Fetch"},
    "resource": {"Resource": "photos/*"},
    "operator": {"Condition": {"StringSounds": {"aws:Referer": SITE}}},
    "element": {"Actions": "s3:*"},
}


def text(*statements: dict[str, Any]) -> str:
    return json.dumps({"Version": "2012-10-17", "Statement": list(statements)})


def draw(script: Script, principal: dict[str, Any]) -> tuple[str, tuple[str, ...], str]:
    """A policy, its traits, and the action that it is mostly about. `principal` goes into each statement."""
    statement: dict[str, Any] = {"Action": ["s3:GetObject", "s3:PutObject", "s3:ListBucket"], "Resource": EVERYTHING}
    action = ""
    element = script.one(["Action", "Resource", "Condition", "Condition", "Condition"])
    if element == "Condition":
        operator, key, value, action = script.one(CONDITIONS)
        condition = {operator: {key: value}}
        if action == "s3:GetObject" and "Like" not in operator and "Null" not in operator and script.chance(0.2):
            # All of a statement's conditions must hold.
            condition["StringLike"] = {"aws:UserAgent": "backup/*"}
        statement = {"Action": action, "Resource": EVERYTHING[action != "s3:ListBucket"], "Condition": condition}
        if "RequestObjectTag" in key:
            statement["Action"] = [action, "s3:PutObjectTagging"]
        varied = f"{operator} {key}"
    else:
        choices = ACTIONS if element == "Action" else RESOURCES
        kind = script.one(choices)
        del statement[element]
        statement |= choices[kind]
        if element == "Resource":
            statement["Action"] = "s3:ListBucket" if kind == "bucket" else ["s3:GetObject", "s3:PutObject"]
        varied = f"{element} {kind}"

    effect = script.one(["Allow", "Allow", "Deny"])
    statements = [{"Effect": effect, **principal, **statement}]
    if effect == "Deny":
        statements.insert(0, {"Sid": "Base", "Effect": "Allow", **principal, "Action": "s3:*", "Resource": EVERYTHING})
    return text(*statements), (f"policy={varied}", f"effect={effect}"), action


def malformed(script: Script, principal: dict[str, Any]) -> tuple[str, str]:
    kind = script.one(MALFORMED)
    return text({"Effect": "Allow", **principal, "Action": READS, "Resource": f"{BUCKET}/*"} | MALFORMED[kind]), kind
