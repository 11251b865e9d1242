"""Writes down the calls of a sequence, with the scopes that each uses and changes."""

import random
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, TypeVar
from xml.sax.saxutils import escape

from differential.engine.calls import Call, ref

T = TypeVar("T")

BOTH = ("radosgw", "minio")
RADOSGW = ("radosgw",)
MINIO = ("minio",)
MINIO_TLS = ("minio-tls",)
IAM_MODEL = ("iam-model",)
S3_MODEL = ("s3-model",)

# Each operation's method, and the parameter that selects it.
ROUTES = {
    "ListBuckets": "GET",
    "HeadService": "HEAD",
    "GetUsage": "GET usage",
    "CreateBucket": "PUT",
    "HeadBucket": "HEAD",
    "DeleteBucket": "DELETE",
    "ListObjects": "GET",
    "ListObjectsV2": "GET list-type=2",
    "ListObjectVersions": "GET versions",
    "ListMultipartUploads": "GET uploads",
    "PutObject": "PUT",
    "PostObject": "POST",
    "CopyObject": "PUT",
    "GetObject": "GET",
    "HeadObject": "HEAD",
    "DeleteObject": "DELETE",
    "DeleteObjects": "POST delete",
    "GetObjectAttributes": "GET attributes",
    "CreateMultipartUpload": "POST uploads",
    "UploadPart": "PUT",
    "UploadPartCopy": "PUT",
    "ListParts": "GET",
    "CompleteMultipartUpload": "POST",
    "AbortMultipartUpload": "DELETE",
    "PreflightBucket": "OPTIONS",
    "PreflightObject": "OPTIONS",
}
SETTINGS = {
    "ObjectAcl": "acl",
    "ObjectTagging": "tagging",
    "ObjectRetention": "retention",
    "ObjectLegalHold": "legal-hold",
    "BucketAccelerateConfiguration": "accelerate",
    "BucketAcl": "acl",
    "BucketCors": "cors",
    "BucketEncryption": "encryption",
    "BucketLifecycle": "lifecycle",
    "BucketLocation": "location",
    "BucketLogging": "logging",
    "BucketNotification": "notification",
    "BucketOwnershipControls": "ownershipControls",
    "BucketPolicy": "policy",
    "BucketPolicyStatus": "policyStatus",
    "BucketReplication": "replication",
    "BucketRequestPayment": "requestPayment",
    "BucketTagging": "tagging",
    "BucketVersioning": "versioning",
    "BucketWebsite": "website",
    "ObjectLockConfiguration": "object-lock",
    "PublicAccessBlock": "publicAccessBlock",
}
ROUTES |= {f"{verb}{name}": f"{verb.upper()} {part}" for name, part in SETTINGS.items() for verb in ("Get", "Put", "Delete")}
# These settings bear on other calls, so their scope is below `BUCKET/rules/`, which each call uses.
RULES = ("acl", "cors", "encryption", "object-lock", "ownershipControls", "policy", "versioning")
VERSIONS = {"iam": "2010-05-08", "sts": "2011-06-15", "sns": "2010-03-31"}


def xml(path: str, *inside: object) -> str:
    """`xml("A/B", 1)` is `<A><B>1</B></A>`."""
    name, _, rest = path.partition("/")
    return f"<{name}>{xml(rest, *inside) if rest else ''.join(map(str, inside))}</{name}>"


def tag_set(*pairs: tuple[str, str]) -> str:
    return xml("Tagging/TagSet", *(xml("Tag", xml("Key", escape(key)), xml("Value", escape(value))) for key, value in pairs))


@dataclass(frozen=True)
class Input:
    """Some of a request's parameters and headers, and the trait that names them."""

    trait: str
    headers: Mapping[str, str] = field(default_factory=dict)
    query: Mapping[str, str] = field(default_factory=dict)
    # Further arguments of the call, such as its body or its kind of signature.
    more: Mapping[str, Any] = field(default_factory=dict)


def header(name: str, value: str, label: str = "") -> Input:
    return Input(f"{name}={label or value}", {name: value})


def parameter(name: str, value: str, label: str = "") -> Input:
    return Input(f"{name}={label or value}", query={name: value})


def document(label: str, body: str) -> Input:
    return Input(f"document={label}", more={"body": body})


def signature(style: str) -> Input:
    return Input(f"signature={style}", more={"signature": style})


def label(trait: str) -> Input:
    return Input(trait)


def only(oracles: tuple[str, ...]) -> Input:
    """For a call that some of the theme's oracles lack."""
    return Input(f"of-{'-and-'.join(oracles)}", more={"oracles": oracles})


class Script:
    """`oracles` are the programs that have all of the theme's features."""

    def __init__(self, seed: int, oracles: tuple[str, ...]) -> None:
        self.random = random.Random(seed)
        self.oracles = oracles
        self.calls: list[Call] = []
        # Traits that all calls get until they are replaced, such as those of the policy in force.
        self.setting: tuple[str, ...] = ()

    def begin(self, *traits: str) -> None:
        self.calls.append(Call("Begin", "operator", {"oracles": self.oracles}, traits=traits, uses=()))

    def chance(self, share: float) -> bool:
        return self.random.random() < share

    def one(self, choices: Iterable[T]) -> T:
        return self.random.choice(list(choices))

    def some(self, choices: Sequence[T], most: int) -> list[T]:
        return self.random.sample(choices, self.random.randint(0, min(most, len(choices))))

    def inputs(self, usual: Sequence[Input], odd: Sequence[Input] = (), most: int = 2) -> list[Input]:
        """An odd input comes alone: with two faults in a request, either may be named."""
        if odd and self.chance(0.2):
            return [self.one(odd)]

        by_name = {given.trait.partition("=")[0]: given for given in self.some(usual, most)}
        return list(by_name.values())

    def repeat(self, calls: int, steps: Mapping[Callable[[], object], int]) -> None:
        """Draws steps by their weights, until the sequence has so many calls."""
        while len(self.calls) < calls:
            self.random.choices(list(steps), list(steps.values()))[0]()

    def new_name(self) -> str:
        return f"r{len(self.calls)}"

    def add(self, call: Call, inputs: Iterable[Input] = ()) -> None:
        arguments = {"oracles": self.oracles, **call.arguments}
        traits = call.traits + self.setting
        for given in inputs:
            arguments |= given.more
            for part, values in [("headers", given.headers), ("query", given.query)]:
                if values:
                    arguments[part] = {**arguments.get(part, {}), **values}
            traits += (given.trait,)
        self.calls.append(replace(call, arguments=arguments, traits=traits))

    def s3(
        self,
        operation: str,
        bucket: str = "",
        key: str = "",
        *inputs: Input,
        caller: str = "owner",
        result: str = "",
        reads: tuple[str, ...] = (),
        overwrites: bool = False,
    ) -> None:
        """`reads` are further scopes that it uses, such as a copy's source."""
        method, _, selector = ROUTES[operation].partition(" ")
        arguments: dict[str, Any] = {"method": method}
        if bucket:
            arguments["bucket"] = ref(bucket)
        if key and operation != "PostObject":
            arguments["key"] = key
        if selector:
            name, _, value = selector.partition("=")
            arguments["query"] = {name: value}

        scope = _scope(operation, bucket, key, selector)
        if not key and operation[3:] in SETTINGS and method == "PUT" or not key and operation[6:] in SETTINGS:
            # A bucket's setting is replaced as a whole.
            uses = (f"{bucket}/exists", *reads)
            overwrites = selector != "versioning"
        else:
            uses = (f"{bucket}/exists", f"{bucket}/rules/", *([] if overwrites else [scope]), *reads) if bucket else ("",)
        if caller not in ("owner", "anonymous"):
            uses += (f"keys/{caller}/", f"{bucket}/rules/")

        changes = () if method in ("GET", "HEAD", "OPTIONS") else (scope,)
        self.add(Call(operation, caller, arguments, result, (), uses, changes, overwrites), inputs)

    def query(self, service: str, action: str, *inputs: Input, caller: str = "owner", result: str = "", **named: str) -> None:
        """A call that leads to the key, the role or the topic `result`."""
        arguments = {"method": "POST", "service": service, "query": {"Action": action, "Version": VERSIONS[service], **named}}
        scope = f"keys/{result}/"
        self.add(Call(action, caller, arguments, result, uses=(scope,), changes=(scope,)), inputs)


def object_scope(bucket: str, key: str) -> str:
    return f"{bucket}/objects/{key}\0"


def _scope(operation: str, bucket: str, key: str, selector: str) -> str:
    if key:
        return object_scope(bucket, key)
    if operation in ("CreateBucket", "DeleteBucket"):
        return f"{bucket}/"
    if operation == "HeadBucket":
        return f"{bucket}/exists"
    if operation.startswith("List") or operation == "DeleteObjects":
        return f"{bucket}/objects/"
    return f"{bucket}/rules/{selector}/" if selector in RULES else f"{bucket}/{selector}/"
