"""Themes about who may do what: ACLs, the policies of buckets, and limited and temporary keys."""

from collections.abc import Callable, Mapping

from differential.engine.calls import Call, ref
from differential.s3 import dialects, policies
from differential.s3.buckets import BLOCKS, CORS, LIFECYCLES, WEBSITES
from differential.s3.inputs import TAGS
from differential.s3.objects import LENGTH, Objects, body_of, source_of
from differential.s3.script import (
    MINIO,
    RADOSGW,
    Input,
    Script,
    document,
    header,
    label,
    object_scope,
    only,
    parameter,
    signature,
    xml,
)
from differential.s3.uploads import begin_upload
from differential.s3.versions import versioning

OTHERS = ["fellow", "stranger", "anonymous"]
GROUPS = "http://acs.amazonaws.com/groups/global/"
PERMISSIONS = ["READ", "WRITE", "READ_ACP", "WRITE_ACP", "FULL_CONTROL"]
# For each grantee: its type and element in a document, its name in a header, and its value.
GRANTEES = {
    "fellow": ("CanonicalUser", "ID", "id", ref("fellow")),
    "stranger": ("CanonicalUser", "ID", "id", ref("stranger")),
    "email": ("AmazonCustomerByEmail", "EmailAddress", "emailAddress", ref("fellow.email")),
    "everybody": ("Group", "URI", "uri", f"{GROUPS}AllUsers"),
    "users": ("Group", "URI", "uri", f"{GROUPS}AuthenticatedUsers"),
}
CANNED = ["private", "public-read", "public-read-write", "authenticated-read"]
SHARED = ["a.txt", "docs/index.html", "logs/b.txt"]
# Calls that change more than objects' data, each with its key and what it brings.
MANAGEMENT = [
    ("PutBucketAcl", "", [header("x-amz-acl", "public-read")]),
    ("PutBucketCors", "", [document("any", xml("CORSConfiguration", CORS["any"]))]),
    ("PutBucketLifecycle", "", LIFECYCLES[:1]),
    ("PutBucketVersioning", "", [versioning("Enabled")]),
    ("PutBucketWebsite", "", WEBSITES[:1]),
    ("PutPublicAccessBlock", "", BLOCKS[:1]),
    ("PutBucketTagging", "", TAGS[:1]),
    ("PutObjectTagging", SHARED[0], TAGS[:1]),
    ("DeleteBucketPolicy", "", []),
    ("DeleteBucket", "", []),
]


def grant(kind: str, element: str, value: str, permission: str) -> str:
    grantee = f'<Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="{kind}">{xml(element, value)}</Grantee>'
    return xml("Grant", grantee, xml("Permission", permission))


def draw_acl(script: Script, may_have_body: bool) -> Input:
    if script.chance(0.4):
        return header("x-amz-acl", script.one(CANNED))

    grantee = script.one(GRANTEES)
    kind, element, name, value = GRANTEES[grantee]
    permission = script.one(PERMISSIONS)
    if may_have_body and script.chance(0.6):
        grants = grant(kind, element, value, permission) + grant("CanonicalUser", "ID", ref("owner"), "FULL_CONTROL")
        body = xml("AccessControlPolicy", xml("Owner/ID", ref("owner")), xml("AccessControlList", grants))
        return document(f"{permission}-to-{grantee}", body)

    headers = {"x-amz-grant-full-control": f'id="{ref("owner")}"'}
    granting = f"x-amz-grant-{permission.lower().replace('_', '-')}"
    headers[granting] = ", ".join([f'{name}="{value}"', *([headers[granting]] if granting in headers else [])])
    return Input(f"grant={permission}-to-{grantee}", headers)


def take_out(script: Script, in_parts: bool) -> None:
    """The stranger copies an object to its own tenant."""
    key = script.one(SHARED)
    own = label("own-bucket")
    source = [source_of("one.in-tenant", key), header("x-amz-tagging-directive", "REPLACE")]
    reads = ("one/rules/", object_scope("one", key))
    script.s3("CreateBucket", "two", "", own, caller="stranger")
    if not in_parts:
        script.s3("CopyObject", "two", "copy", own, *source, caller="stranger", reads=reads)
        return

    name = script.new_name()
    script.s3("CreateMultipartUpload", "two", "copy", own, caller="stranger", result=name)
    part = [parameter("uploadId", ref(f"{name}.id"), "open"), parameter("partNumber", "1")]
    script.s3("UploadPartCopy", "two", "copy", own, source[0], *part, caller="stranger", reads=reads)


def delete_several(script: Script, caller: str) -> None:
    script.s3("PutObject", "one", "n.txt", body_of("new"), overwrites=True)
    script.s3("DeleteObjects", "one", "", document("one-key", xml("Delete/Object/Key", "n.txt")), caller=caller)
    script.s3("GetObject", "one", "n.txt")


def acls(script: Script) -> None:
    it = Objects(script)
    it.begin(draw_acl(script, False), world=("others",))
    script.setting = ("by-acl",)
    for key in SHARED:
        it.store(key, draw_acl(script, False))

    def share_bucket() -> None:
        script.s3("PutBucketAcl", "one", "", draw_acl(script, True))
        script.s3("GetBucketAcl", "one")

    def share_object() -> None:
        key = script.one(SHARED)
        script.s3("PutObjectAcl", "one", key, draw_acl(script, True))
        script.s3("GetObjectAcl", "one", key)

    def block() -> None:
        """No object is written meanwhile: with `BlockPublicAcls`, radosgw refuses even a private one."""
        given = script.one(BLOCKS)
        script.s3("PutPublicAccessBlock", "one", "", given)
        script.setting = ("by-acl", f"block:{given.trait}")
        script.repeat(len(script.calls) + 5, {share_bucket: 1, share_object: 1, use_bucket: 2, use_object: 3})

        script.setting = ("by-acl",)
        script.s3("DeletePublicAccessBlock", "one")

    def use_bucket() -> None:
        operations = "ListObjects ListObjectsV2 HeadBucket ListObjectVersions ListMultipartUploads GetBucketAcl"
        operations += " GetBucketVersioning GetBucketTagging GetBucketPolicy GetBucketCors GetBucketLocation DeleteBucketCors"
        script.s3(script.one(operations.split()), "one", caller=script.one(OTHERS))

    def use_object() -> None:
        operation = script.one(["GetObject", "GetObject", "HeadObject", "GetObjectAcl", "GetObjectTagging"])
        key = "absent" if script.chance(0.1) else script.one(SHARED)
        caller = script.one(OTHERS)
        style = [signature("presigned")] * (caller != "anonymous" and script.chance(0.2))
        script.s3(operation, "one", key, *style, *[label("absent")] * (key == "absent"), caller=caller)

    def write() -> None:
        caller = script.one(OTHERS)
        canned = script.some([header("x-amz-acl", name) for name in ("bucket-owner-read", "bucket-owner-full-control")], 1)
        script.s3("PutObject", "one", "theirs", body_of("theirs"), *canned, caller=caller)
        written = label(f"written-by={caller}")
        script.s3("GetObject", "one", "theirs", written, caller=script.one(["owner", *OTHERS]))
        script.s3("DeleteObject", "one", "theirs", written, caller=script.one(OTHERS))
        script.s3("DeleteObject", "one", "theirs", overwrites=True)

    def change_acl() -> None:
        key = script.one(SHARED)
        grants = grant("CanonicalUser", "ID", ref("owner"), "FULL_CONTROL")
        body = xml("AccessControlPolicy", xml("Owner/ID", ref("owner")), xml("AccessControlList", grants))
        script.s3("PutObjectAcl", "one", key, document("private", body), caller=script.one(OTHERS))

    def copy() -> None:
        key = script.one(SHARED)
        script.s3("CopyObject", "one", "copy", source_of("one", key), caller="fellow", reads=(object_scope("one", key),))
        script.s3("DeleteObject", "one", "copy", overwrites=True)

    def manage() -> None:
        operation, key, given = script.one(MANAGEMENT)
        script.s3(operation, "one", key, *given, caller=script.one(OTHERS))

        # The owner undoes what only radosgw has allowed.
        if key:
            it.store(key, draw_acl(script, False))
        elif operation in ("PutPublicAccessBlock", "DeleteBucketPolicy", "PutBucketTagging", "PutBucketLifecycle"):
            script.s3(operation.replace("Put", "Delete"), "one")

    def upload() -> None:
        begun = begin_upload(script, "parts")
        caller = script.one(OTHERS)
        script.s3("UploadPart", "one", "parts", begun.id, parameter("partNumber", "1"), body_of("part"), caller=caller)
        script.s3("AbortMultipartUpload", "one", "parts", begun.id, caller=script.one(OTHERS))
        script.s3("AbortMultipartUpload", "one", "parts", begun.id)

    steps = {share_bucket: 4, share_object: 5, use_bucket: 14, use_object: 18, write: 3, change_acl: 2, copy: 1, upload: 1}
    steps |= {block: 2, manage: 6, lambda: take_out(script, script.chance(0.5)): 2}
    steps[lambda: delete_several(script, script.one(OTHERS))] = 2
    script.repeat(LENGTH, steps)


def fill(script: Script, *world: str) -> None:
    it = Objects(script)
    it.begin(world=world)
    it.store(SHARED[0], header("x-amz-tagging", "team=red"))
    it.store(SHARED[1], header("x-amz-tagging", "team=blue"))
    it.store(SHARED[2])


def noting(name: str, drawn: list[Input]) -> list[Input]:
    """Adds a trait if they lack a header or parameter."""
    return drawn if any(given.trait.startswith(f"{name}=") for given in drawn) else [*drawn, label(f"without={name}")]


def probe(script: Script, caller: str, action: str) -> None:
    """A request that a policy decides."""
    action = action or script.one(["s3:GetObject", "s3:GetObject", "s3:PutObject", "s3:ListBucket", "other"])
    style = [signature("presigned")] * (caller != "anonymous" and script.chance(0.15))
    if action == "s3:GetObject":
        usual = [header("referer", policies.SITE), header("referer", "https://example.org/"), header("user-agent", "backup/1.0")]
        drawn = noting("referer", script.inputs(usual))
        script.s3(script.one(["GetObject", "HeadObject"]), "one", script.one(SHARED), *drawn, *style, caller=caller)
    elif action == "s3:ListBucket":
        usual = [parameter("prefix", prefix) for prefix in ("docs/", "docs/2024/", "a")] + [parameter("delimiter", "/")]
        usual += [parameter("max-keys", count) for count in "123"]
        script.s3("ListObjectsV2", "one", "", *noting("max-keys", script.inputs(usual, most=3)), *style, caller=caller)
    elif action == "s3:PutObject":
        key = script.one(["n.txt", "docs/new"])
        usual = [header("x-amz-storage-class", "STANDARD")] + [header("x-amz-tagging", tags) for tags in ("team=red", "other=1")]
        script.s3("PutObject", "one", key, body_of("new"), *script.inputs(usual, most=1), *style, caller=caller, overwrites=True)
    elif script.chance(0.5):
        # MinIO would list the uploads of other buckets.
        uploads = ["ListMultipartUploads"] * ("radosgw" in script.oracles)
        operation = script.one(["GetBucketLocation", "GetBucketVersioning", "HeadBucket", *uploads])
        script.s3(operation, "one", "", *style, *[only(RADOSGW)] * (operation in uploads), caller=caller)
    else:
        operation, key = script.one([("GetObjectTagging", SHARED[0]), ("DeleteObject", "absent"), ("GetObject", "absent")])
        # MinIO tells no anonymous reader that a key is absent, not even one who may list the bucket.
        judges = [only(RADOSGW)] * (operation == "GetObject" and "radosgw" in script.oracles)
        script.s3(operation, "one", key, *style, *[label("absent")] * (key == "absent"), *judges, caller=caller)


def repeat_rounds(script: Script, rounds: Mapping[Callable[[], object], int]) -> None:
    """Each round has a policy of its own. What its requests change is removed, so that the next meets the same bucket."""
    while len(script.calls) < LENGTH:
        start = len(script.calls)
        oracles = script.oracles
        script.repeat(start + 1, rounds)

        script.oracles = oracles
        script.setting = ()
        calls = script.calls[start:]
        if any(call.operation == "PutBucketPolicy" for call in calls):
            script.s3("DeleteBucketPolicy", "one")
        for key in sorted({call.arguments["key"] for call in calls if call.operation in ("PutObject", "DeleteObject")}):
            script.s3("DeleteObject", "one", key, overwrites=True)


def public_policies(script: Script) -> None:
    fill(script)

    def round_of_requests() -> None:
        principal = {"Principal": script.one(["*", {"AWS": "*"}, {"AWS": ["*"]}])}
        if script.chance(0.1):
            policy, kind = policies.malformed(script, principal)
            script.s3("PutBucketPolicy", "one", "", document(f"malformed-{kind}", policy))
            return

        policy, script.setting, action = policies.draw(script, principal)
        if not dialects.radosgw_has(policy):
            script.oracles = MINIO
        confirmation = script.some([header("x-amz-confirm-remove-self-bucket-access", "false")], 1)
        script.s3("PutBucketPolicy", "one", "", document("policy", policy), *confirmation)

        for _ in range(7):
            probe(script, "anonymous", action)
        # A denial of whole families of actions also covers the owner's question.
        may_ask = "effect=Allow" in script.setting or not script.setting[0].startswith("policy=Action")
        if may_ask and script.chance(0.3):
            script.s3("GetBucketPolicyStatus", "one")

    def read_back() -> None:
        policy, varied, _ = policies.draw(script, {"Principal": {"AWS": "*"}})
        if "effect=Allow" in varied and dialects.radosgw_has(policy):
            script.s3("PutBucketPolicy", "one", "", document("policy", policy), label(dialects.VERBATIM))
            script.s3("GetBucketPolicy", "one")

    repeat_rounds(script, {round_of_requests: 8, read_back: 1})


def named_policies(script: Script) -> None:
    fill(script, "others")
    principals = {
        "fellow": {"Principal": {"AWS": ref("fellow.arn")}},
        "stranger": {"Principal": {"AWS": [ref("stranger.arn")]}},
        "both": {"Principal": {"AWS": [ref("fellow.arn"), ref("stranger.arn")]}},
        "tenant": {"Principal": {"AWS": ref("stranger.root")}},
    }

    def round_of_requests() -> None:
        kind = script.one(principals)
        policy, varied, action = policies.draw(script, principals[kind])
        if dialects.radosgw_has(policy):
            script.setting = (*varied, f"principal={kind}")
            script.s3("PutBucketPolicy", "one", "", document("policy", policy))
            for _ in range(8):
                probe(script, script.one(["fellow", "stranger", "fellow", "stranger", "anonymous"]), action)
            if action in ("", "s3:GetObject") and script.chance(0.3):
                # For a part, radosgw never consults the source's policy.
                take_out(script, in_parts=False)
            if not action and script.chance(0.3):
                delete_several(script, script.one(OTHERS))

    def exception() -> None:
        spared = script.one(["fellow", "stranger"])
        reading = {"Action": policies.READS, "Resource": policies.EVERYTHING}
        allowance = {"Effect": "Allow", "Principal": "*", **reading}
        denial = {"Effect": "Deny", "NotPrincipal": {"AWS": [ref(f"{spared}.arn")]}, **reading}
        script.setting = ("policy=NotPrincipal", "effect=Allow")
        script.s3("PutBucketPolicy", "one", "", document("policy", policies.text(allowance, denial)))
        for caller in OTHERS:
            probe(script, caller, "s3:GetObject")

    def verbatim() -> None:
        """The list tells how radosgw misreads the policies that `dialects` mends."""
        kind = script.one(dialects.MISREAD)
        statement = {"Effect": "Allow", **principals["fellow"], "Resource": policies.EVERYTHING, **dialects.MISREAD[kind]}
        script.setting = (dialects.VERBATIM, f"policy={kind}")
        script.s3("PutBucketPolicy", "one", "", document("policy", policies.text(statement)))
        for caller in OTHERS:
            script.s3("GetObject", "one", SHARED[2], caller=caller)

    repeat_rounds(script, {round_of_requests: 12, exception: 1, verbatim: 1})


def limited_keys(script: Script) -> None:
    """IAM users, and sessions with a policy of their own."""
    fill(script)

    def round_of_requests() -> None:
        policy, script.setting, action = policies.draw(script, {})
        if script.setting[0] in ("policy=Null aws:Referer", "policy=NumericNotEquals s3:max-keys") and script.chance(0.5):
            script.setting += (dialects.VERBATIM,)

        if script.chance(0.5):
            caller = f"session{len(script.calls)}"
            script.query("sts", "AssumeRole", result=caller, Policy=policy, DurationSeconds="900")
        else:
            caller = f"user{len(script.calls)}"
            for step, more in [("CreateUser", {}), ("PutUserPolicy", {"PolicyName": "rights", "PolicyDocument": policy})]:
                query = {"Action": step, "UserName": caller, **more}
                script.add(Call(step, "owner", {"method": "POST", "service": "iam", "query": query, "oracles": ()}, uses=()))
            script.query("iam", "CreateAccessKey", Input("key", more={"policy": policy}), result=caller, UserName=caller)

        for _ in range(7):
            probe(script, caller, action)

    repeat_rounds(script, {round_of_requests: 1})


def roles(script: Script) -> None:
    fill(script, "others", "account")
    users = ["owner", "fellow", "stranger"]

    def assume() -> None:
        policy, varied, action = policies.draw(script, {})
        if not dialects.radosgw_has(policy):
            return

        role = f"role{len(script.calls)}"
        trusted = script.one(users)
        caller = trusted if script.chance(0.8) else script.one(users)
        trust = {"Effect": "Allow", "Principal": {"AWS": [ref(f"{trusted}.arn")]}, "Action": ["sts:AssumeRole"]}
        script.setting = (*varied, f"trusted={trusted}", f"assumed-by={caller}")
        script.query("iam", "CreateRole", result=role, RoleName=role, AssumeRolePolicyDocument=policies.text(trust))
        script.query("iam", "PutRolePolicy", result=role, RoleName=role, PolicyName="rights", PolicyDocument=policy)

        arn = f"arn:aws:iam::{ref('account')}:role/{role}"
        seconds = script.one(["900", "3600"] * 4 + ["899", "3601"] * (caller == trusted))
        asked = parameter("DurationSeconds", seconds)
        script.query("sts", "AssumeRole", asked, caller=caller, result=role, RoleArn=arn, RoleSessionName="session")
        if caller == trusted and seconds in ("900", "3600"):
            for _ in range(6):
                probe(script, role, action)

    def own_session() -> None:
        session = f"session{len(script.calls)}"
        script.query("sts", "GetSessionToken", result=session, DurationSeconds="900")
        for _ in range(3):
            probe(script, session, "")

    repeat_rounds(script, {assume: 8, own_session: 1})
