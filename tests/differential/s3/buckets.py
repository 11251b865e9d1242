"""Themes about buckets: their life and settings, CORS, and quotas."""

from fnmatch import fnmatchcase

from differential.engine.calls import Call, ref
from differential.s3 import inputs
from differential.s3.objects import LENGTH, Objects, body_of, source_of
from differential.s3.script import BOTH, MINIO, RADOSGW, Input, Script, document, header, label, only, parameter, signature, xml
from differential.s3.uploads import begin_upload, completion
from differential.s3.versions import versioning

ENABLED = xml("Status", "Enabled")
LOGS = xml("Filter/Prefix", "logs/")
TAG = xml("Tag", xml("Key", "a"), xml("Value", "b"))
EXPIRY = xml("Expiration/Days", 30)
INDEX = xml("IndexDocument/Suffix", "index.html")


def lifecycle(kind: str, *inside: str, rules: int = 1) -> Input:
    return document(kind, xml("LifecycleConfiguration", xml("Rule", xml("ID", "rule"), *inside) * rules))


def website(kind: str, *inside: str) -> Input:
    return document(kind, xml("WebsiteConfiguration", *inside))


def public_access(*on: str) -> Input:
    names = ("BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets")
    flags = (xml(name, str(name in on).lower()) for name in names)
    return document("+".join(on) or "off", xml("PublicAccessBlockConfiguration", *flags))


LIFECYCLES = [
    lifecycle("days", ENABLED, LOGS, EXPIRY),
    lifecycle("old-prefix", ENABLED, xml("Prefix", "logs/"), EXPIRY),
    lifecycle("empty-filter", ENABLED, xml("Filter"), EXPIRY),
    lifecycle("disabled", xml("Status", "Disabled"), LOGS, EXPIRY),
    lifecycle("date", ENABLED, LOGS, xml("Expiration/Date", "2090-01-01T00:00:00Z")),
    lifecycle("tag", ENABLED, xml("Filter", TAG), EXPIRY),
    lifecycle("and", ENABLED, xml("Filter/And", xml("Prefix", "logs/"), TAG), EXPIRY),
    lifecycle("size", ENABLED, xml("Filter/ObjectSizeGreaterThan", 1000), EXPIRY),
    lifecycle("noncurrent", ENABLED, LOGS, xml("NoncurrentVersionExpiration/NoncurrentDays", 7)),
    lifecycle(
        "newer", ENABLED, LOGS, xml("NoncurrentVersionExpiration", xml("NoncurrentDays", 7), xml("NewerNoncurrentVersions", 2))
    ),
    lifecycle("markers", ENABLED, LOGS, xml("Expiration/ExpiredObjectDeleteMarker", "true")),
    lifecycle("uploads", ENABLED, LOGS, xml("AbortIncompleteMultipartUpload/DaysAfterInitiation", 7)),
    lifecycle("zero-days", ENABLED, LOGS, xml("Expiration/Days", 0)),
    lifecycle("noon", ENABLED, LOGS, xml("Expiration/Date", "2090-01-01T12:00:00Z")),
    lifecycle("no-action", ENABLED, LOGS),
    lifecycle("lower-case", xml("Status", "enabled"), LOGS, EXPIRY),
    lifecycle("one-id-twice", ENABLED, LOGS, EXPIRY, rules=2),
    lifecycle("no-rules", rules=0),
]
ROUTING = xml("RoutingRule", xml("Condition/KeyPrefixEquals", "old/"), xml("Redirect/ReplaceKeyPrefixWith", "new/"))
WEBSITES = [
    website("index", INDEX),
    website("error", INDEX, xml("ErrorDocument/Key", "404.html")),
    website("redirect", xml("RedirectAllRequestsTo", xml("HostName", "example.com"), xml("Protocol", "https"))),
    website("rules", INDEX, xml("RoutingRules", ROUTING)),
]
BLOCKS = [public_access(), public_access("BlockPublicAcls", "BlockPublicPolicy"), public_access("IgnorePublicAcls")]
# The documents of each setting, and the oracles that have it.
SETTINGS = {
    "BucketTagging": (inputs.TAGS + inputs.ODD_TAGS, BOTH),
    "BucketLifecycle": (LIFECYCLES, BOTH),
    "BucketWebsite": (WEBSITES, RADOSGW),
    "PublicAccessBlock": (BLOCKS, RADOSGW),
}
UNSET = "AccelerateConfiguration Location Logging Notification Policy Replication RequestPayment Versioning Cors Encryption"
BAD_NAMES = ["ab", "Upper-Case", "under_score", "-dash", "dash-", "two..dots", "192.168.5.4", "n" * 64]


def settings(script: Script) -> None:
    # A tenant's bucket can be no website.
    script.begin("no-tenant")
    script.s3("CreateBucket", "one")

    def change() -> None:
        name = script.one([*SETTINGS, "BucketLifecycle", "BucketTagging"])
        documents, oracles = SETTINGS[name]
        if script.chance(0.2):
            script.s3(f"Delete{name}", "one", "", only(oracles))
            script.s3(f"Get{name}", "one", "", label("after:delete"), only(oracles))
            return

        given = script.one(documents)
        script.s3(f"Put{name}", "one", "", given, only(oracles))
        script.s3(f"Get{name}", "one", "", label(f"after:{given.trait}"), only(oracles))
        script.s3(f"Delete{name}", "one", "", only(oracles))

    def expire() -> None:
        script.s3("PutBucketLifecycle", "one", "", LIFECYCLES[0])
        key = script.one(["logs/a", "other"])
        script.s3("PutObject", "one", key, body_of("body"), label("expiring"), reads=("one/lifecycle/",))
        script.s3("HeadObject", "one", key, label("expiring"), reads=("one/lifecycle/",))
        script.s3("DeleteBucketLifecycle", "one")

    def read_unset() -> None:
        operation = script.one([f"GetBucket{name}" for name in UNSET.split()] + ["GetObjectLockConfiguration", "HeadBucket"])
        script.s3(operation, "none" if script.chance(0.1) else "one")

    def come_and_go() -> None:
        region = document("us-east-1", xml("CreateBucketConfiguration/LocationConstraint", "us-east-1"))
        usual = [region, header("x-amz-acl", "private"), header("x-amz-bucket-object-lock-enabled", "false")]
        script.s3("CreateBucket", "two", "", *script.inputs(usual, most=1))
        if script.chance(0.3):
            script.s3("CreateBucket", "two", "", label("again"))
        script.s3(script.one(["ListBuckets", "ListBuckets", "HeadService"]), "", "", only(RADOSGW))
        if script.chance(0.5):
            status = script.one(["Enabled", "Suspended", "Disabled"])
            script.s3("PutBucketVersioning", "two", "", versioning(status))
            script.s3("GetBucketVersioning", "two")
        script.s3("DeleteBucket", "two")
        script.s3(script.one(["HeadBucket", "DeleteBucket", "ListObjects"]), "two")

    def misname() -> None:
        name = script.one(BAD_NAMES)
        script.add(Call("CreateBucket", "owner", {"method": "PUT", "bucket": name}, traits=(f"name={name}",), uses=()))

    def notify_nobody() -> None:
        script.s3("PutBucketNotification", "one", "", document("empty", xml("NotificationConfiguration")), only(MINIO))

    script.s3("GetUsage", "", "", only(RADOSGW))
    script.repeat(LENGTH, {change: 20, expire: 2, read_unset: 12, come_and_go: 2, misname: 2, notify_nobody: 1})


def cors_rule(origins: str, methods: str, *more: str) -> str:
    allowed = [xml("AllowedOrigin", origin) for origin in origins.split()]
    allowed += [xml("AllowedMethod", method) for method in methods.split()]
    return xml("CORSRule", *allowed, *more)


APP = "https://app.example.com"
OTHER = "https://other.example.org"
CORS = {
    "any": cors_rule("*", "GET HEAD"),
    "app": cors_rule(APP, "GET PUT POST", xml("AllowedHeader", "*"), xml("ExposeHeader", "ETag"), xml("MaxAgeSeconds", 600)),
    "wildcard": cors_rule("https://*.example.com", "GET PUT DELETE", xml("AllowedHeader", "content-type"), xml("ID", "sites")),
    "prefix": cors_rule(APP, "PUT", xml("AllowedHeader", "x-amz-*")),
    "two": cors_rule(APP, "GET PUT", xml("AllowedHeader", "*")) + cors_rule(OTHER, "GET"),
}
# The origins that each of those allows, if it allows the method.
ORIGINS = {"any": ["*"], "app": [APP], "wildcard": ["https://*.example.com"], "prefix": [APP], "two": [APP, OTHER]}
ODD_CORS = {"no-rules": "", "patch": cors_rule("*", "PATCH"), "two-stars": cors_rule("https://*.*.com", "GET")}


def cors(script: Script) -> None:
    it = Objects(script)
    it.begin(world=("others",))
    it.store("a.txt", header("x-amz-acl", "public-read"))

    def origin() -> Input:
        value = script.one([APP, APP, OTHER, "https://www.example.com", "null"])
        patterns = [pattern for kind in ORIGINS if f"cors={kind}" in script.setting for pattern in ORIGINS[kind]]
        return header("origin", value, "allowed" if any(fnmatchcase(value, pattern) for pattern in patterns) else "other")

    def configure() -> None:
        if script.chance(0.1):
            script.s3("DeleteBucketCors", "one")
            script.setting = ("cors=none",)
        elif script.chance(0.2):
            kind = script.one(ODD_CORS)
            script.s3("PutBucketCors", "one", "", document(kind, xml("CORSConfiguration", ODD_CORS[kind])))
        else:
            kind = script.one(CORS)
            script.s3("PutBucketCors", "one", "", document(kind, xml("CORSConfiguration", CORS[kind])))
            script.setting = (f"cors={kind}",)
        script.s3("GetBucketCors", "one")

    def preflight() -> None:
        drawn = [origin(), header("access-control-request-method", script.one(["GET", "PUT", "POST", "DELETE", "HEAD"]))]
        wanted = [header("access-control-request-headers", names) for names in ("content-type", "x-amz-date", "range")]
        drawn = [script.one(drawn)] if script.chance(0.05) else drawn + script.some(wanted, 1)
        operation, key = script.one([("PreflightObject", "a.txt"), ("PreflightBucket", "")])
        script.s3(operation, "one", key, *drawn, caller="anonymous")

    def request() -> None:
        operation, key = script.one(
            [("GetObject", "a.txt"), ("GetObject", "absent"), ("HeadObject", "a.txt"), ("PutObject", "b")]
        )
        caller = script.one(["owner", "owner", "anonymous", "stranger"])
        styles = [signature(style) for style in ("presigned", "expired", "wrong")] * (caller == "owner")
        script.s3(operation, "one", key, origin(), *script.some(styles, 1), caller=caller)

    def form() -> None:
        fields = Input("form", more={"form": {"key": "b"}, "conditions": [{"bucket": ref("one")}, {"key": "b"}]})
        script.s3("PostObject", "one", "b", fields, body_of("body"), origin(), *script.some([signature("expired")], 1))

    configure()
    script.repeat(LENGTH, {configure: 2, preflight: 10, request: 10, form: 1})


def quotas(script: Script) -> None:
    """Sizes are multiples of 4 KiB, to which radosgw rounds each object up."""
    script.begin()
    script.s3("CreateBucket", "one")
    kind, limit = script.one([("max-objects", "3"), ("max-size-kb", "20")])
    query = {"quota": "", "uid": ref("owner"), "bucket": ref("one"), "enabled": "true"}
    query |= {"max-objects": "1000", "max-size-kb": "1000", kind: limit}
    script.add(Call("SetQuota", "operator", {"method": "PUT", "bucket": "admin", "key": "bucket", "query": query}, changes=("",)))
    script.setting = (f"quota={kind}",)
    # Whether a write fits depends on all objects.
    everything = ("one/objects/",)
    # In blocks of 4 KiB.
    stored: dict[str, int] = {}

    def fits(blocks: int) -> bool:
        return len(stored) < 3 if kind == "max-objects" else sum(stored.values()) + blocks <= 5

    def new_key(blocks: int) -> str:
        key = f"k{len(script.calls)}"
        if fits(blocks):
            stored[key] = blocks
        return key

    def put() -> None:
        blocks = script.one([1, 1, 2, 6])
        script.s3("PutObject", "one", new_key(blocks), body_of("four", 1024 * blocks), reads=everything)

    def copy() -> None:
        if stored:
            source = script.one(stored)
            script.s3("CopyObject", "one", new_key(stored[source]), source_of("one", source), reads=everything)

    def delete() -> None:
        if stored:
            key = script.one(stored)
            script.s3("DeleteObject", "one", key)
            del stored[key]

    def read() -> None:
        script.s3("ListObjectsV2", "one")

    def upload() -> None:
        script.setting += ("room=some" if fits(1) else "room=none",)
        begun = begin_upload(script, "parts")
        script.s3("UploadPart", "one", begun.key, begun.id, parameter("partNumber", "1"), body_of("four", 1024), reads=everything)
        listed = completion("one-part", [(1, inputs.etag("four" * 1024))])
        script.s3("CompleteMultipartUpload", "one", begun.key, begun.id, listed, reads=everything)

    script.repeat(LENGTH // 2, {put: 10, copy: 3, delete: 7, read: 3})
    upload()


def notifications(script: Script) -> None:
    """No topic has an endpoint, so nothing is sent."""
    script.begin("account")
    script.s3("CreateBucket", "one")
    arn = f"arn:aws:sns:default:{ref('account')}:events"

    def subscribe() -> None:
        events = script.one(["s3:ObjectCreated:*", "s3:ObjectCreated:Put", "s3:ObjectRemoved:*"])
        rules = {"none": "", "prefix": "logs/", "suffix": ".jpg"}
        kind = script.one(rules)
        keys = xml("Filter/S3Key/FilterRule", xml("Name", kind), xml("Value", rules[kind])) if rules[kind] else ""
        entry = xml("TopicConfiguration", xml("Id", "entry"), xml("Topic", arn), xml("Event", events), keys)
        skipping = script.some([header("x-amz-skip-destination-validation", "true")], 1)

        script.s3("PutBucketNotification", "one", "", document(kind, xml("NotificationConfiguration", entry)), *skipping)
        script.s3("GetBucketNotification", "one")
        script.s3("DeleteBucketNotification", "one", "", *script.some([parameter("notification", "entry")], 1))
        script.s3("GetBucketNotification", "one")

    script.query("sns", "CreateTopic", result="topic", Name="events")
    script.repeat(LENGTH // 5, {subscribe: 1})
    script.query("sns", "DeleteTopic", result="topic", TopicArn=arn)
