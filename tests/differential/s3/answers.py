"""Turns a response into the facts that stores can have in common."""

import json
import re
from typing import Any
from urllib.parse import unquote, unquote_plus
from xml.etree import ElementTree

from differential.engine.calls import Answer, Call, Names
from differential.s3.wire import (
    Response,
    sha256,
    xml_facts,
)

HEADERS = re.compile(
    "etag|last-modified|expires|cache-control|content-(range|disposition|encoding|language)|access-control-.*"
    "|x-amz-(?!id-2|request-id).*"
)
SWIFT_HEADERS = re.compile(
    "etag|content-(range|disposition|encoding)|x-(account|container|object)-meta-.*|x-copied-from|x-object-manifest"
    "|x-static-large-object|x-container-(read|write|object-count|bytes-used)"
)
# Each store has its own words and hosts.
IGNORED = re.compile(".*/(Message|RequestId|HostId|DisplayName|Location)")
UNORDERED = re.compile("/(AccessKeyMetadata|AttachedPolicies|Versions|ClientIDList|Groups)/member.*")
RESULTS = {
    "id": ("x-amz-version-id", "/UploadId"),
    "next": ("/NextContinuationToken",),
    "access": ("/Credentials/AccessKeyId", "/AccessKey/AccessKeyId"),
    "secret": ("/Credentials/SecretAccessKey", "/AccessKey/SecretAccessKey"),
    "token": ("/Credentials/SessionToken",),
}
# radosgw's continuation token is a key. Without this mark, that key would be shown by the token's name.
TOKEN_MARK = "token:"
READS = ("GetObject", "HeadObject", "SwiftGetObject", "SwiftHeadObject")


def content(body: bytes) -> str:
    return body.decode(errors="replace") if len(body) <= 64 else f"{len(body)} bytes with SHA-256 {sha256(body)[:16]}"


def canonical_policy(text: str) -> str:
    """MinIO rewrites a policy with lists for single values, and in any order."""

    def canonical(value: Any) -> Any:
        if isinstance(value, dict):
            return {key: canonical(inner) for key, inner in sorted(value.items())}
        if isinstance(value, list):
            return canonical(value[0]) if len(value) == 1 else sorted(map(canonical, value), key=str)
        return value

    return json.dumps(canonical(json.loads(text)))


def grants(acl: bytes) -> str:
    """Their order means nothing."""
    found = ElementTree.fromstring(acl).findall(".//{*}Grant")
    parts = [(grant.findtext("{*}Permission"), grant.findtext(".//{*}ID") or grant.findtext(".//{*}URI")) for grant in found]
    return ", ".join(sorted(f"{permission} to {grantee}" for permission, grantee in parts))


def s3_answer(call: Call, response: Response) -> Answer:
    facts = {name: value for name, value in response.headers.items() if HEADERS.fullmatch(name)}
    is_success = response.status < 300
    if call.operation in READS and is_success:
        facts |= {name: response.headers.get(name, "") for name in ("content-type", "content-length")}
        facts["body"] = content(response.body)
    elif call.operation == "GetBucketPolicy" and is_success:
        facts["body"] = canonical_policy(response.body.decode())
    elif response.body.lstrip().startswith(b"<"):
        leaves = xml_facts(response.body)
        if not is_success:
            code = leaves.get("/Code") or leaves.get("/Error/Code", "")
            return Answer(f"{response.status} {code}", {name: facts[name] for name in facts if is_about_error(name)})

        if leaves.get("/EncodingType") == "url":
            # Each store escapes other characters.
            leaves = {path: unquote_plus(text) for path, text in leaves.items()}
        if "/NextKeyMarker" in leaves:
            leaves["/NextKeyMarker"] = leaves["/NextKeyMarker"].partition("[minio_cache:")[0]
        if call.operation.endswith("Acl"):
            leaves = {"/Owner/ID": leaves["/Owner/ID"], "grants": grants(response.body)}

        for path, text in leaves.items():
            path = path.removeprefix(f"/{call.operation}Result")
            is_policy = path.endswith("Document") and "service" in call.arguments
            facts[path] = canonical_policy(unquote(text.split(", %7B")[0])) if is_policy else text
        if "service" in call.arguments:
            # IAM promises no order within these.
            for path in filter(UNORDERED.fullmatch, facts):
                facts[path] = ", ".join(sorted(facts[path].split(", ")))
        elif call.operation == "GetBucketLocation":
            facts["/"] = re.sub("<[^>]*>", "", response.body.decode()).strip()
    elif response.status >= 400:
        facts = {name: facts[name] for name in facts if is_about_error(name)}

    results = {part: facts[fact] for part, sources in RESULTS.items() for fact in sources if facts.get(fact, "null") != "null"}
    if "next" in results:
        results["next"] = TOKEN_MARK + results["next"]

    # ETags are drawn from the bytes, except where encryption makes them a store's own.
    if any("server-side-encryption" in name for name in facts) or "encrypted" in call.traits:
        for fact in {"etag", "/ETag"} & facts.keys():
            results["etag"] = facts[fact]
            facts[fact] = "<opaque>"
    return Answer(str(response.status), {fact: value for fact, value in facts.items() if not IGNORED.fullmatch(fact)}, results)


def lacks_marker(call: Call, answer: Answer, names: Names) -> bool:
    """Whether a deletion in a bucket with versions has changed nothing."""
    is_versioned = any(trait.startswith("versioning=") for trait in call.traits)
    if call.operation != "DeleteObject" or not is_versioned or "query" in call.arguments or not answer.is_success:
        return False
    return "x-amz-delete-marker" not in answer.facts or answer.results.get("id") in names.references


def is_about_error(header: str) -> bool:
    return header.startswith("access-control-") or header == "x-amz-delete-marker"


def swift_answer(call: Call, response: Response) -> Answer:
    """Swift's errors have no codes."""
    if response.status >= 300:
        return Answer(str(response.status))

    facts = {name: value for name, value in response.headers.items() if SWIFT_HEADERS.fullmatch(name)}
    if "x-copied-from" in facts:
        facts["x-copied-from"] = unquote(facts["x-copied-from"])
    if call.operation in READS:
        facts |= {name: response.headers.get(name, "") for name in ("content-type", "content-length")}
        facts["body"] = content(response.body)
    elif response.body.startswith(b"<?xml"):
        facts |= xml_facts(response.body)
    elif response.body.startswith((b"[", b"{")):
        document = json.loads(response.body)
        for entry in document if isinstance(document, list) else [document]:
            for name, value in entry.items():
                facts[f"/{name}"] = f"{facts[f'/{name}']}, {value}" if f"/{name}" in facts else str(value)
    elif call.arguments["method"] == "GET":
        facts["body"] = ", ".join(response.body.decode().splitlines())
    return Answer(str(response.status), facts)
