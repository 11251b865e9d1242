"""The theme of what neither program has: ownership controls, pages of buckets, conditional deletions and SHA-512."""

from differential.engine.calls import ref
from differential.s3 import inputs, policies
from differential.s3.objects import LENGTH, body_of
from differential.s3.script import Script, document, header, label, parameter, xml

OWNERSHIPS = ["BucketOwnerEnforced", "BucketOwnerPreferred", "ObjectWriter"]
KEYS = ["a.txt", "b.txt"]


def ownership(script: Script) -> None:
    script.begin("others")
    script.s3("CreateBucket", "one", "", header("x-amz-object-ownership", script.one(OWNERSHIPS)))
    writing = {"Action": ["s3:PutObject", "s3:PutObjectAcl"], "Resource": f"{policies.BUCKET}/*"}
    policy = policies.text({"Effect": "Allow", "Principal": {"AWS": ref("stranger.arn")}, **writing})
    script.s3("PutBucketPolicy", "one", "", document("policy", policy))

    def control() -> None:
        if script.chance(0.2):
            script.s3("DeleteBucketOwnershipControls", "one")
        else:
            kind = script.one(OWNERSHIPS)
            rule = document(kind, xml("OwnershipControls/Rule/ObjectOwnership", kind))
            script.s3("PutBucketOwnershipControls", "one", "", rule, caller=script.one(["owner"] * 5 + ["stranger"]))
        script.s3("GetBucketOwnershipControls", "one")

    def share_bucket() -> None:
        script.s3("PutBucketAcl", "one", "", header("x-amz-acl", script.one(["private", "private", "public-read"])))

    def put() -> None:
        canned = script.some([header("x-amz-acl", name) for name in ("bucket-owner-full-control", "public-read")], 1)
        script.s3("PutObject", "one", script.one(KEYS), body_of("body"), *canned, caller=script.one(["owner", "stranger"]))

    def read() -> None:
        operation = script.one(["GetObject", "GetObject", "GetObjectAcl"])
        script.s3(operation, "one", script.one(KEYS), caller=script.one(["owner", "stranger", "anonymous"]))

    def check_and_delete() -> None:
        script.s3("PutObject", "one", "checked", body_of("body"), inputs.checksum("SHA512", "other", "wrong"))
        script.s3("PutObject", "one", "checked", body_of("body"), inputs.checksum("SHA512", "body"))

        conditions = [header("if-match", tag) for tag in (inputs.etag("body"), inputs.OTHER_ETAG, "*")]
        conditions += [header("x-amz-if-match-size", size) for size in ("4", "5")]
        conditions.append(header("x-amz-if-match-last-modified-time", inputs.PAST))
        script.s3("DeleteObject", "one", "checked", *script.inputs(conditions))
        script.s3("GetObject", "one", "checked", *script.some([header("x-amz-checksum-mode", "ENABLED")], 1))

    def list_buckets() -> None:
        chosen = script.some([header("x-amz-object-ownership", "ObjectWriter")], 1)
        script.s3("CreateBucket", "two", "", *chosen)
        script.s3("GetBucketOwnershipControls", "two", "", *[label("by-default")] * (not chosen))

        first = script.new_name()
        script.s3("ListBuckets", "", "", parameter("max-buckets", "1"), result=first)
        script.s3("ListBuckets", "", "", parameter("continuation-token", ref(f"{first}.next"), "next"))
        script.s3("ListBuckets", "", "", parameter("prefix", ref("two"), "two"))
        script.s3("DeleteBucket", "two")

    for key in KEYS:
        script.s3("PutObject", "one", key, body_of("body"))
    script.repeat(LENGTH, {control: 5, share_bucket: 2, put: 10, read: 20, check_and_delete: 2, list_buckets: 1})
