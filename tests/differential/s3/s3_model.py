"""The oracle of the theme `ownership`, by the documentation in botocore's model of S3. It knows only those calls."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field

from differential.engine.calls import Answer, Call, Names
from differential.engine.sides import Side
from differential.s3 import answers, inputs
from differential.s3.access import GROUPS

ENFORCED = "BucketOwnerEnforced"
FOR_BUCKET_OWNER = "bucket-owner-full-control"
SHA512 = "x-amz-checksum-sha512"
DENIED = Answer("403 AccessDenied")
ACLS_DISABLED = Answer("400 AccessControlListNotSupported")


def user_id(caller: str) -> str:
    return f"the id of {caller}"


@dataclass
class Object:
    body: str
    owner: str
    acl: str
    # The headers of its checksum.
    checksum: dict[str, str]


@dataclass
class Bucket:
    # Without one, the writer owns an object.
    ownership: str
    is_public: bool = False
    # The only policy lets the stranger write.
    has_policy: bool = False
    objects: dict[str, Object] = field(default_factory=dict)


class S3Model(Side):
    def begin(self) -> Mapping[str, str]:
        self.buckets: dict[str, Bucket] = {}
        self.has_begun = False
        return {"one": "bucket-one", "two": "bucket-two", "owner": user_id("owner"), "stranger": user_id("stranger")}

    def end(self) -> None:
        pass

    def mask(self, fact: str, value: str) -> str:
        return answers.mask(fact, value)

    def send(self, call: Call, names: Names) -> Answer | None:
        if "s3-model" not in call.arguments["oracles"]:
            return None
        if call.operation == "Begin":
            self.has_begun = True
            return Answer("200")
        if not self.has_begun:
            return Answer("no callers")

        headers = call.arguments.get("headers", {})
        if call.operation == "ListBuckets":
            return self.list_buckets(call.arguments["query"])
        if call.operation == "CreateBucket":
            self.buckets[call.arguments["bucket"]] = Bucket(headers.get("x-amz-object-ownership", ENFORCED))
            return Answer("200")
        if call.arguments["bucket"] not in self.buckets:
            return Answer("404 NoSuchBucket")

        bucket = self.buckets[call.arguments["bucket"]]
        if "key" not in call.arguments:
            return self.about_bucket(call, bucket) if call.caller == "owner" else DENIED
        if call.operation == "PutObject":
            return put(call, bucket, headers)
        if call.operation == "DeleteObject":
            return delete(call.arguments["key"], bucket, headers)
        return read(call, bucket, headers)

    def list_buckets(self, query: Mapping[str, str]) -> Answer:
        after = query.get("continuation-token", "").removeprefix("after-")
        wanted = [name for name in sorted(self.buckets) if name > after and name.startswith(query.get("prefix", ""))]
        page = wanted[: int(query.get("max-buckets", 10_000))]

        facts = {"/Owner/ID": user_id("owner")} | ({"/Prefix": query["prefix"]} if "prefix" in query else {})
        if page:
            facts["/Buckets/Bucket/Name"] = ", ".join(page)
            facts["/Buckets/Bucket/CreationDate"] = ", ".join("<time>" for _ in page)
        if page == wanted:
            return Answer("200", facts)
        return Answer("200", facts | {"/NextToken": f"after-{page[-1]}"}, {"next": f"after-{page[-1]}"})

    def about_bucket(self, call: Call, bucket: Bucket) -> Answer:
        match call.operation:
            case "GetBucketOwnershipControls" if bucket.ownership:
                return Answer("200", {"/Rule/ObjectOwnership": bucket.ownership})
            case "GetBucketOwnershipControls":
                return Answer("404 OwnershipControlsNotFoundError")
            case "PutBucketOwnershipControls":
                ownership = re.sub("<[^>]*>", "", call.arguments["body"])
                if ownership == ENFORCED and bucket.is_public:
                    return Answer("400 InvalidBucketAclWithObjectOwnership")
                bucket.ownership = ownership
                return Answer("200")
            case "PutBucketAcl":
                if bucket.ownership == ENFORCED:
                    return ACLS_DISABLED
                bucket.is_public = call.arguments["headers"]["x-amz-acl"] == "public-read"
                return Answer("200")
            case "DeleteBucketOwnershipControls":
                bucket.ownership = ""
            case "PutBucketPolicy":
                bucket.has_policy = True
            case "DeleteBucket":
                del self.buckets[call.arguments["bucket"]]
        return Answer("204")


def put(call: Call, bucket: Bucket, headers: Mapping[str, str]) -> Answer:
    body = call.arguments["body"]
    acl = headers.get("x-amz-acl", "")
    if call.caller != "owner" and not bucket.has_policy:
        return DENIED
    if bucket.ownership == ENFORCED and acl not in ("", FOR_BUCKET_OWNER):
        return ACLS_DISABLED
    if SHA512 in headers and headers[SHA512] != inputs.digest("SHA512", body):
        return Answer("400 BadDigest")

    is_handed_over = bucket.ownership == ENFORCED or (bucket.ownership, acl) == ("BucketOwnerPreferred", FOR_BUCKET_OWNER)
    checksum = {SHA512: headers[SHA512], "x-amz-checksum-type": "FULL_OBJECT"} if SHA512 in headers else {}
    bucket.objects[call.arguments["key"]] = Object(body, "owner" if is_handed_over else call.caller, acl, checksum)
    return Answer("200", {"etag": inputs.etag(body)} | checksum)


def delete(key: str, bucket: Bucket, headers: Mapping[str, str]) -> Answer:
    if stored := bucket.objects.get(key):
        has_etag = headers.get("if-match", "*") in ("*", inputs.etag(stored.body))
        has_size = int(headers.get("x-amz-if-match-size", len(stored.body))) == len(stored.body)
        # The only time that is drawn is long past.
        if not has_etag or not has_size or "x-amz-if-match-last-modified-time" in headers:
            return Answer("412 PreconditionFailed")
        del bucket.objects[key]
    return Answer("204")


def read(call: Call, bucket: Bucket, headers: Mapping[str, str]) -> Answer:
    stored = bucket.objects.get(call.arguments["key"])
    if not stored:
        return Answer("404 NoSuchKey") if call.caller == "owner" or bucket.is_public else DENIED

    owner, acl = ("owner", "") if bucket.ownership == ENFORCED else (stored.owner, stored.acl)
    controllers = {owner, "owner"} if acl == FOR_BUCKET_OWNER else {owner}
    is_public = acl == "public-read"
    if call.caller not in controllers and not (is_public and call.operation == "GetObject"):
        return DENIED

    if call.operation == "GetObjectAcl":
        grants = [f"FULL_CONTROL to {user_id(caller)}" for caller in sorted(controllers)]
        grants += [f"READ to {GROUPS}AllUsers"] * is_public
        return Answer("200", {"/Owner/ID": user_id(owner), "grants": ", ".join(grants)})

    facts = {"body": stored.body, "content-length": str(len(stored.body)), "content-type": "binary/octet-stream"}
    facts |= {"etag": inputs.etag(stored.body), "last-modified": "<time>"}
    return Answer("200", facts | (stored.checksum if "x-amz-checksum-mode" in headers else {}))
