"""A tenant of S3 or Swift that a sequence of the differential tester has built, and all that its callers can read."""

import copy
import hashlib
import json
import random
import re
import secrets
from collections.abc import Iterator
from typing import Any
from xml.etree import ElementTree

from differential.engine.calls import Call, Names
from differential.engine.sides import play_call
from differential.s3 import access, buckets, iam, iam_shapes, swift, themes
from differential.s3.iam_model import KINDS
from differential.s3.script import ROUTES, SETTINGS, VERSIONS, Script
from differential.s3.stores import Loligo
from differential.s3.wire import Connection, Request, Response
from harness.cloud import Json
from harness.cluster import Cluster
from harness.sample_buckets import endpoint

# They make IAM's users, roles and policies, or topics.
IDENTITIES = [access.limited_keys, access.roles, iam.iam, buckets.notifications]
ORACLES = {theme: oracles for theme, oracles, _ in themes.THEMES}
WITH_BUCKETS = [theme for theme in ORACLES if theme not in (iam.iam, iam.web_identities)]
WITH_BUCKETS_OF_S3 = [theme for theme in WITH_BUCKETS if theme != swift.swift]

# The manual says that no backup has unfinished uploads, or the usage log.
UNSAVED = re.compile("ListParts|ListMultipartUploads|GetUsage")
# These differ between any two responses.
PASSING_HEADERS = re.compile("date|connection|x-amz-(request-id|id-2)|x-trans-id|x-openstack-request-id")
PASSING_TEXT = re.compile(rb"<(RequestId|HostId)>[^<]*</\1>|The gateway's time is [^<]*")
CUSTOMER_KEY = "x-amz-server-side-encryption-customer-"


def texts(response: Response, path: str) -> list[str]:
    """Those of the elements at the end of this path. A refusal has none."""
    if response.status >= 300:
        return []
    found = ElementTree.fromstring(response.body).iterfind(".//" + "/".join(f"{{*}}{name}" for name in path.split("/")))
    return [element.text or "" for element in found]


def facts_of(response: Response) -> Json:
    body = PASSING_TEXT.sub(b"", response.body)
    headers = {name: value for name, value in response.headers.items() if not PASSING_HEADERS.fullmatch(name)}
    # The body tells it, and a document's length changes with a bucket's name.
    headers.pop("content-length", None)

    # The policy of a copy is written anew, with other blanks.
    if body.startswith(b"{") and b'"Statement"' in body:
        body = json.dumps(json.loads(body)).encode()

    shown = body.decode(errors="replace") if len(body) < 100_000 else hashlib.sha256(body).hexdigest()
    return {"code": response.status, "body": shown, **headers}


def is_deletion_of_segment(call: Call) -> bool:
    return call.operation == "SwiftDeleteObject" and call.arguments["key"].startswith("parts/")


class Tenant:
    """`later` are the calls of its sequence that are still to come."""

    def __init__(self, gateway: Loligo, draw: random.Random, deck: list[Any]) -> None:
        self.side = Loligo(f"http://{gateway.connection.host}", gateway.operator, gateway.cloud, gateway.issue)
        self.names = Names(self.side.begin(), self.side.absent)
        self.theme = draw.choice(deck)
        script = Script(draw.randrange(1 << 32), ORACLES[self.theme])
        self.theme(script)

        # A theme removes much of what it makes, which would leave little to save.
        calls = [call for call in script.calls if "Delete" not in call.operation or draw.random() < 0.4]
        calls = [call for call in calls if not call.operation.endswith(("DeleteBucket", "DeleteContainer"))]
        cut = draw.randrange(len(calls) // 2, len(calls))

        # A large object that has lost a segment before its backup rightly fails its restore.
        self.earlier = [call for call in calls[:cut] if not is_deletion_of_segment(call)]
        self.later = calls[cut:]
        self.play(self.earlier)

    @property
    def is_swift(self) -> bool:
        return bool(self.side.tokens)

    def move_to(self, cluster: Cluster) -> None:
        self.side.connection.close()
        self.side.connection = Connection(endpoint(cluster.dir))

    def namesake(self, gateway: Loligo) -> "Tenant":
        """A new user with the id of this one's owner, and nothing else."""
        other = copy.copy(self)
        other.side = copy.copy(self.side)
        other.earlier = []
        other.theme = None

        keys = (secrets.token_hex(10), secrets.token_hex(20))
        user = {"uid": self.owner(), "display-name": "owner", "access-key": keys[0], "secret-key": keys[1]}
        gateway.must(Request("PUT", "/admin/user", user), gateway.operator)
        other.side.keys = {"owner": keys}
        return other

    def add_bucket(self, name: str) -> None:
        for path in f"/{name}", f"/{name}/resident":
            self.side.must(Request("PUT", path), self.side.keys["owner"])

    def play(self, calls: list[Call]) -> None:
        for call in calls:
            play_call(self.side, call, self.names)

    def send(self, call: Call, names: Names | None = None) -> Response:
        names = names or self.names
        resolved = Call(call.operation, call.caller, names.resolve(call.arguments), traits=call.traits)
        response = self.side.connection.send(self.side.request(resolved, names))
        assert response.status < 500 or response.status == 501, f"{call}: {response}"
        return response

    def s3(self, operation: str, bucket: str, key: str = "", headers: Json | None = None, **query: str) -> Response:
        method, _, selector = ROUTES[operation].partition(" ")
        name, _, value = selector.partition("=")
        arguments = {"method": method, "query": query | ({name: value} if name else {}), "headers": headers or {}}
        arguments |= {part: text for part, text in [("bucket", bucket), ("key", key)] if text}
        return self.send(Call(operation, "owner", arguments))

    def swift(self, container: str, key: str = "", **query: str) -> Response:
        arguments = {"method": "GET", "query": query}
        arguments |= {part: text for part, text in [("bucket", container), ("key", key)] if text}
        return self.send(Call("SwiftGet", "owner", arguments))

    def query(self, service: str, action: str, caller: str = "owner", **named: str) -> Response:
        query = {"Action": action, "Version": VERSIONS[service], **named}
        return self.send(Call(action, caller, {"method": "POST", "service": service, "query": query}))

    def buckets(self) -> list[str]:
        if self.is_swift:
            return self.swift("").body.decode().split()
        return texts(self.s3("ListBuckets", ""), "Bucket/Name")

    def lasting_callers(self) -> set[str]:
        """All but sessions, which no backup has."""
        made = {name.removesuffix(".access") for name in self.names.values if name.endswith(".access")}
        return {*self.side.keys, *self.side.tokens, "anonymous"} | {
            name for name in made if f"{name}.token" not in self.names.values
        }

    def reads(self) -> Iterator[tuple[str, Call]]:
        """Those of the sequence so far. They try the rights of each caller, and know the keys of customers."""
        callers = self.lasting_callers()
        for number, call in enumerate(self.earlier):
            is_read = call.arguments.get("method") in ("GET", "HEAD", "OPTIONS")
            if is_read and call.caller in callers and not UNSAVED.fullmatch(call.operation):
                yield f"{call.operation} of call {number} by {call.caller}", call

    def is_in_bucket(self, call: Call) -> bool:
        """Whether a bucket alone decides on it. A limited key has a policy of its own, which names no copy."""
        return "bucket" in call.arguments and call.caller in (*self.side.keys, *self.side.tokens, "anonymous")

    def see_objects(self, bucket: str) -> Iterator[tuple[str, Response]]:
        given = [call.arguments.get("headers", {}) for call in self.earlier]
        own = [{name: value for name, value in headers.items() if name.startswith(CUSTOMER_KEY)} for headers in given]
        customer_keys = list({json.dumps(headers, sort_keys=True): headers for headers in own if headers}.values())

        listing = self.s3("ListObjectVersions", bucket)
        yield "ListObjectVersions", listing
        for key, version in zip(texts(listing, "Version/Key"), texts(listing, "Version/VersionId"), strict=True):
            for operation in [f"Get{name}" for name in SETTINGS if name.startswith("Object") and "Lock" not in name]:
                yield f"{operation} of {key!r:.60} {version}", self.s3(operation, bucket, key, versionId=version)
            for number, headers in enumerate([{"x-amz-checksum-mode": "ENABLED"}, *customer_keys]):
                yield (
                    f"GetObject {number} of {key!r:.60} {version}",
                    self.s3("GetObject", bucket, key, headers, versionId=version),
                )

    def see_container(self, container: str) -> Iterator[tuple[str, Response]]:
        listing = self.swift(container, format="json")
        yield "SwiftGetContainer", listing
        for entry in json.loads(listing.body) if listing.status == 200 else []:
            yield f"SwiftGetObject of {entry['name']!r:.60}", self.swift(container, entry["name"])

    def see_bucket(self, former: str, name: str) -> Json:
        """The bucket `name`, which is the bucket `former` or stands for that."""
        if self.is_swift:
            seen = dict(self.see_container(name))
        else:
            settings = [f"Get{setting}" for setting in SETTINGS if not setting.startswith("Object") or "Lock" in setting]
            seen = {operation: self.s3(operation, name) for operation in settings} | dict(self.see_objects(name))

        renamed = Names({word: value.replace(former, name) for word, value in self.names.values.items()}, self.side.absent)
        for title, call in self.reads():
            if self.is_in_bucket(call) and self.names.resolve(call.arguments["bucket"]) == former:
                seen[title] = self.send(call, renamed)

        return json.loads(json.dumps({title: facts_of(response) for title, response in seen.items()}).replace(name, former))

    def see_entity(self, kind: str, entity: str) -> Iterator[tuple[str, Response]]:
        """By each of IAM's reads that needs no more than the entity."""
        named = {iam_shapes.identifier(kind): entity}
        for action in [action for action in iam.ACTIONS if re.match("Get|List", action)]:
            shape = iam_shapes.operation(action).input_shape
            if shape and named.keys() <= shape.members.keys() and set(shape.required_members) <= named.keys():
                response = self.query("iam", action, **named)
                yield action, response

                for policy in texts(response, "PolicyNames/member"):
                    yield f"the policy {policy}", self.query("iam", f"Get{kind}Policy", PolicyName=policy, **named)
                for version in texts(response, "Versions/member/VersionId"):
                    yield f"the version {version}", self.query("iam", "GetPolicyVersion", VersionId=version, **named)

    def see_account(self) -> Iterator[tuple[str, Response]]:
        for kind in KINDS:
            action = "ListPolicies" if kind == "Policy" else f"List{kind}s"
            listing = self.query("iam", action)
            yield action, listing
            for entity in texts(listing, f"member/{kind}Name" if kind in iam_shapes.HOLDERS else "member/Arn"):
                yield from ((f"{title} of {entity:.80}", response) for title, response in self.see_entity(kind, entity))

        listing = self.query("sns", "ListTopics")
        yield "ListTopics", listing
        for topic in texts(listing, "TopicArn"):
            yield f"GetTopicAttributes of {topic}", self.query("sns", "GetTopicAttributes", TopicArn=topic)

        for caller in sorted(self.lasting_callers() - {"anonymous", "operator"}):
            yield f"GetCallerIdentity by {caller}", self.query("sts", "GetCallerIdentity", caller)

    def see(self) -> Json:
        """All of it, by what each part is called in a restore's result."""
        account = {} if self.is_swift or self.theme not in IDENTITIES else dict(self.see_account())
        account |= {title: self.send(call) for title, call in self.reads() if not self.is_in_bucket(call)}

        seen = {bucket: self.see_bucket(bucket, bucket) for bucket in self.buckets()}
        return seen | {self.owner(): {title: facts_of(response) for title, response in account.items()}}

    def owner(self) -> str:
        return self.side.tokens["owner"][0] if self.is_swift else self.names.value("owner")
