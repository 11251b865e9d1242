"""Turns a response into the facts that stores can have in common."""

import json
import re
from typing import Any
from urllib.parse import unquote, unquote_plus
from xml.etree import ElementTree

from differential.engine.calls import TIME, Answer, Call, Names
from differential.s3.wire import Response, sha256, xml_facts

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
# IAM promises no order within these.
UNORDERED = re.compile("/(AccessKeyMetadata|AttachedPolicies|Versions|ClientIDList|Groups)/member.*")
# Only their presence can be compared, unless an earlier call has named them.
OPAQUE = re.compile(
    ".*(version-id|VersionId|UploadId|IdMarker|Token|AccessKeyId|SecretAccessKey|(User|Group|Role|Policy)Id|PackedPolicySize)"
)
RESULTS = {
    "id": ("x-amz-version-id", "/UploadId"),
    "next": ("/NextContinuationToken", "/NextToken"),
    "access": ("/Credentials/AccessKeyId", "/AccessKey/AccessKeyId"),
    "secret": ("/Credentials/SecretAccessKey", "/AccessKey/SecretAccessKey"),
    "token": ("/Credentials/SessionToken",),
}
# radosgw's continuation token is a key. Without this mark, that key would be shown by the token's name.
TOKEN_MARK = "token:"
READS = ("GetObject", "HeadObject", "SwiftGetObject", "SwiftHeadObject")


def mask(fact: str, value: str) -> str:
    """Hides the ids and times that no two stores share."""
    if fact == "/NextToken":
        return "<id>"
    if OPAQUE.fullmatch(fact) and not re.match(r"v\d+\b", value):
        value = ", ".join(part if part == "null" or part.startswith(("@{", "<")) else "<id>" for part in value.split(", "))

    # The times that calls bring are in the 2090s.
    value = TIME.sub(lambda found: found[0][:19] if re.search(r"\b209\d\b", found[0]) else "<time>", value)
    return ", ".join(sorted(value.split(", "))) if UNORDERED.fullmatch(fact) else value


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


def query_facts(action: str, body: bytes) -> dict[str, str]:
    """Of IAM, STS and SNS."""
    leaves = xml_facts(body) if body else {}
    facts = {path.removeprefix(f"/{action}Result"): text for path, text in leaves.items()}
    for path in [path for path in facts if path.endswith("Document")]:
        facts[path] = ", ".join(canonical_policy(unquote(text)) for text in re.split(", (?=%7B)", facts[path]))

    if "/Marker" in facts:
        facts["/NextToken"] = facts.pop("/Marker")
    if action == "GetAccountSummary":
        keys = facts.pop("/SummaryMap/entry/key").split(", ")
        values = facts.pop("/SummaryMap/entry/value").split(", ")
        facts |= {f"/SummaryMap/{key}": value for key, value in zip(keys, values, strict=True)}
    return facts


def separate_forms(call: Call, facts: dict[str, str]) -> None:
    """Where stores write a value in other forms, the form becomes a fact of its own. So the value is still compared."""
    if "Copy" in call.operation and "/ETag" in facts:
        facts["quotes"] = str(facts["/ETag"].count('"'))
        facts["/ETag"] = facts["/ETag"].strip('"')

    for fact in [fact for fact in facts if fact.startswith("/Checksum/") and "-" in facts[fact]]:
        facts[fact], _, facts["count of parts"] = facts[fact].partition("-")

    requested = call.arguments.get("query", {}).get("versionId")
    if requested and facts.get("x-amz-version-id") == requested:
        facts["x-amz-version-id"] = "<requested>"


def s3_answer(call: Call, response: Response) -> Answer:
    facts = {name: value for name, value in response.headers.items() if HEADERS.fullmatch(name)}
    is_success = response.status < 300
    if call.operation in READS and is_success:
        facts |= {name: response.headers.get(name, "") for name in ("content-type", "content-length")}
        facts["body"] = content(response.body)
    elif call.operation == "GetBucketPolicy" and is_success:
        facts["body"] = canonical_policy(response.body.decode())
    elif "service" in call.arguments and is_success:
        facts |= query_facts(call.operation, response.body)
    elif response.body.lstrip().startswith(b"<"):
        leaves = xml_facts(response.body)
        if not is_success:
            code = leaves.get("/Code") or leaves.get("/Error/Code", "")
            return Answer(f"{response.status} {code}", {name: facts[name] for name in facts if is_about_error(name)})

        if call.operation == "DeleteObjects" and leaves.get("/Error/Code") == "AccessDenied" and "/Deleted/Key" not in leaves:
            # It is a denial, and has changed nothing.
            return Answer("403 AccessDenied for each key")

        if leaves.get("/EncodingType") == "url":
            # Each store escapes other characters.
            leaves = {path: unquote_plus(text) for path, text in leaves.items()}
        for marker in leaves.keys() & {"/NextMarker", "/NextKeyMarker"}:
            leaves[marker] = leaves[marker].partition("[minio_cache:")[0]
        if call.operation.endswith("Acl"):
            leaves = {"/Owner/ID": leaves["/Owner/ID"], "grants": grants(response.body)}

        if "/IsPublic" in leaves:
            leaves["/IsPublic"] = leaves["/IsPublic"].lower()
        if call.operation == "ListBuckets" and "/ContinuationToken" in leaves:
            leaves["/NextToken"] = leaves.pop("/ContinuationToken")

        facts |= leaves
        if call.operation == "GetBucketLocation":
            facts["/"] = re.sub("<[^>]*>", "", response.body.decode()).strip()
    elif response.status >= 400:
        facts = {name: facts[name] for name in facts if is_about_error(name)}

    results = {part: facts[fact] for part, sources in RESULTS.items() for fact in sources if facts.get(fact, "null") != "null"}
    if "next" in results:
        results["next"] = TOKEN_MARK + results["next"]

    separate_forms(call, facts)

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
