"""Says a policy in words that an oracle understands.

Each oracle misreads a part of IAM's grammar. To leave that part out would leave it untested, and to list its answers
would excuse any answer of ours. So loligo gets the policy as it was drawn, and the oracle one that means the same by
AWS's documentation.
"""

import json
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from differential.engine.calls import Call

Statement = dict[str, Any]
Dialect = Callable[[Statement], list[Statement]]

# The trait of a call whose policy the oracles get as it is.
VERBATIM = "verbatim"
# The actions of all requests that probe a policy.
ACTIONS = [
    f"s3:{name}"
    for name in "GetObject PutObject DeleteObject GetObjectTagging PutObjectTagging ListBucket ListBucketMultipartUploads "
    "GetBucketLocation GetBucketVersioning".split()
]
# Statements about a GET without a Referer, which radosgw applies otherwise than AWS documents.
MISREAD: dict[str, Statement] = {
    "NotAction": {"NotAction": "s3:PutObject"},
    "negation": {"Action": "s3:GetObject", "Condition": {"StringNotEquals": {"aws:Referer": "https://example.org/"}}},
    "null": {"Action": "s3:GetObject", "Condition": {"Null": {"aws:Referer": "false"}}},
    "plain-http": {"Action": "s3:GetObject", "Condition": {"Bool": {"aws:SecureTransport": "false"}}},
}


def radosgw_has(policy: str) -> bool:
    """It lacks these two condition keys, and has no other words for them."""
    return "s3:RequestObjectTagKeys" not in policy and "s3:x-amz-storage-class" not in policy


def _name_actions(statement: Statement) -> Statement:
    if "NotAction" not in statement:
        return statement

    rest = {element: value for element, value in statement.items() if element != "NotAction"}
    return rest | {"Action": [action for action in ACTIONS if action not in statement["NotAction"]]}


def for_radosgw(statement: Statement) -> list[Statement]:
    """It ignores a statement with `NotAction`, and the value of `Null`. Without its key, it fails any other condition."""
    statement = _name_actions(statement)
    if statement.get("Action") == "s3:*" and statement["Effect"] == "Deny":
        # It would keep the owner from replacing the policy.
        statement = statement | {"Action": ACTIONS}

    conditions = {}
    for operator, keys in statement.get("Condition", {}).items():
        if operator == "Null" and "false" in keys.values():
            conditions["StringLike"] = dict.fromkeys(keys, "*")
        elif "Not" in operator or keys == {"aws:SecureTransport": "false"}:
            conditions[f"{operator}IfExists"] = keys
        elif "s3:max-keys" in keys:
            # It takes an absent parameter for 1000, which no request sends.
            conditions |= {operator: keys, "NumericNotEquals": {"s3:max-keys": "1000"}}
        else:
            conditions[operator] = keys
    return [statement | {"Condition": conditions}] if conditions else [statement]


def for_minio(statement: Statement) -> list[Statement]:
    """It lacks `IfExists`, and `NotAction` for a session. It misjudges an absent `Referer` or number."""
    statement = _name_actions(statement)
    conditions = dict(statement.get("Condition", {}))
    any_referer = {"aws:Referer": "?*"}

    if wanted := conditions.pop("StringEqualsIfExists", None):
        alternatives = [{"StringEquals": wanted}, {"StringNotLike": any_referer}]
        return [statement | {"Condition": conditions | alternative} for alternative in alternatives]

    if "NumericNotEquals" in conditions:
        return [statement, statement | {"Condition": {"Null": dict.fromkeys(conditions["NumericNotEquals"], "true")}}]

    if is_null := conditions.get("Null", {}).get("aws:Referer"):
        return [statement | {"Condition": {"StringNotLike" if is_null == "true" else "StringLike": any_referer}}]
    return [statement]


def translate(call: Call, dialect: Dialect) -> Call:
    def reword(text: str) -> str:
        policy = json.loads(text)
        return json.dumps(policy | {"Statement": [new for old in policy["Statement"] for new in dialect(old)]})

    if VERBATIM in call.traits:
        return call

    arguments = dict(call.arguments)
    if "document=policy" in call.traits:
        arguments["body"] = reword(arguments["body"])
    for name in arguments.get("query", {}).keys() & {"Policy", "PolicyDocument"}:
        arguments["query"] = arguments["query"] | {name: reword(arguments["query"][name])}
    return replace(call, arguments=arguments)
