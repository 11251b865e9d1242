"""Holds the model of IAM to botocore's: its limits judge each request, and its shapes and errors each answer."""

import functools
import re
from collections.abc import Mapping
from typing import Any

import botocore.session

ISSUER = "https://issuer.example.com"
PROVIDER = "OpenIDConnectProvider"
HOLDERS = ("User", "Group", "Role")
STS_ACTIONS = ("GetCallerIdentity", "AssumeRoleWithWebIdentity")
# Any action may give these, so botocore lists them for none.
COMMON_ERRORS = ("400 ValidationError", "403 AccessDenied")
# Python has no Unicode categories in patterns. These stand in for the characters that are drawn.
CATEGORIES = {"L": "a-zA-Zé", "M": "", "N": "0-9", "Z": " ", "S": "$+<=>^`|~", "P": r"!-#%-*,-/:;?@\[-\]_{}"}

# What an action returns: structures, lists, and texts.
Result = dict[str, Any]


def identifier(kind: str) -> str:
    return f"{kind}Name" if kind in HOLDERS else f"{kind}Arn"


def service_of(action: str) -> str:
    return "sts" if action in STS_ACTIONS else "iam"


@functools.cache
def _service(name: str) -> Any:
    return botocore.session.get_session().get_service_model(name)


def operation(action: str) -> Any:
    return _service(service_of(action)).operation_model(action)


def _fits(shape: Any, value: str) -> bool:
    limits = shape.metadata
    size = int(value) if shape.type_name == "integer" else len(value)
    if not limits.get("min", size) <= size <= limits.get("max", size):
        return False

    pattern = re.sub(r"\\p\{(.)\}", lambda found: CATEGORIES[found[1]], limits.get("pattern", "(?s).*"))
    return value in limits.get("enum", [value]) and bool(re.fullmatch(pattern, value, re.ASCII))


def is_valid(action: str, query: Mapping[str, str]) -> bool:
    """Whether a request has the required parameters, and all are within their limits."""
    request = operation(action).input_shape
    if not request:
        return True
    if not set(request.required_members) <= {name.partition(".")[0] for name in query}:
        return False

    for name, value in query.items():
        if name == "Action":
            continue

        shape = request
        for part in re.sub(r"\.\d+", "", name).split("."):
            shape = shape.member if part == "member" else shape.members[part]
        if not _fits(shape, value):
            return False
    return True


def check_refusal(action: str, outcome: str) -> None:
    errors = [f"{error.metadata['error']['httpStatusCode']} {error.error_code}" for error in operation(action).error_shapes]
    assert outcome in (*errors, *COMMON_ERRORS), f"{action} has no error {outcome}"


def facts_of(action: str, result: Result) -> dict[str, str]:
    """As `answers` gives them for a store. Each element must be in the action's shape, and no required one absent."""
    texts: dict[str, list[str]] = {}

    def walk(shape: Any, value: Any, path: str) -> None:
        if shape.type_name == "structure":
            assert set(shape.required_members) <= value.keys() <= shape.members.keys(), f"{action}{path} cannot be {value}"
            for name, inner in value.items():
                walk(shape.members[name], inner, f"{path}/{name}")
        elif shape.type_name == "list":
            for inner in value:
                walk(shape.member, inner, f"{path}/member")
        elif shape.type_name == "map":
            for name, inner in value.items():
                assert name in shape.key.enum, f"{action}{path} has no {name}"
                walk(shape.value, inner, f"{path}/{name}")
        elif value != "":
            texts.setdefault(path, []).append(str(value).lower() if isinstance(value, bool) else str(value))

    if shape := operation(action).output_shape:
        walk(shape, result, "")
    else:
        assert not result, f"{action} returns nothing"
    return {path.replace("/Marker", "/NextToken"): ", ".join(values) for path, values in texts.items()}
