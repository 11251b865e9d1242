"""Themes about who may do what: ACLs, the policies of buckets, and limited and temporary keys."""

from typing import Any

from differential.engine.calls import Call, ref
from differential.s3 import policies
from differential.s3.objects import LENGTH, Objects, body_of, label, source_of
from differential.s3.script import Input, Script, document, header, object_scope, parameter, signature, xml
from differential.s3.uploads import begin_upload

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

    def upload() -> None:
        begun = begin_upload(script, "parts")
        caller = script.one(OTHERS)
        script.s3("UploadPart", "one", "parts", begun.id, parameter("partNumber", "1"), body_of("part"), caller=caller)
        script.s3("AbortMultipartUpload", "one", "parts", begun.id, caller=script.one(OTHERS))
        script.s3("AbortMultipartUpload", "one", "parts", begun.id)

    steps = {share_bucket: 4, share_object: 5, use_bucket: 14, use_object: 18, write: 3, change_acl: 2, copy: 1, upload: 1}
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
    """A request that a policy decides. What it writes is removed, so that the next policy meets the same bucket."""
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
        script.s3("PutObject", "one", key, body_of("new"), *script.inputs(usual, most=1), *style, caller=caller)
        script.s3("DeleteObject", "one", key, label("tidy"), overwrites=True)
    elif script.chance(0.5):
        # MinIO would list the uploads of other buckets.
        uploads = ["ListMultipartUploads"] * ("minio" not in script.oracles)
        operation = script.one(["GetBucketLocation", "GetBucketVersioning", "HeadBucket", *uploads])
        script.s3(operation, "one", "", *style, caller=caller)
    else:
        operation, key = script.one([("GetObjectTagging", SHARED[0]), ("DeleteObject", "absent"), ("GetObject", "absent")])
        script.s3(operation, "one", key, *style, *[label("absent")] * (key == "absent"), caller=caller)


def set_policy(script: Script, principal: dict[str, Any], *traits: str) -> str:
    script.setting = ()
    if script.chance(0.1):
        policy, kind = policies.malformed(script, principal)
        script.s3("PutBucketPolicy", "one", "", document(f"malformed-{kind}", policy))

    policy, varied, action = policies.draw(script, principal)
    script.setting = varied + traits
    confirmation = script.some([header("x-amz-confirm-remove-self-bucket-access", "false")], 1)
    script.s3("PutBucketPolicy", "one", "", document("policy", policy), *confirmation)
    return action


def public_policies(script: Script) -> None:
    fill(script)

    def round_of_requests() -> None:
        action = set_policy(script, {"Principal": script.one(["*", {"AWS": "*"}, {"AWS": ["*"]}])})
        for _ in range(5):
            probe(script, "anonymous", action)
        if script.chance(0.2):
            script.s3(script.one(["GetBucketPolicy", "GetBucketPolicyStatus", "DeleteBucketPolicy"]), "one")

    script.repeat(LENGTH, {round_of_requests: 1})


def is_for_radosgw(policy: str) -> bool:
    """It lacks much of these two elements. They are left to the themes in which MinIO has a say."""
    return "Condition" not in policy and "NotAction" not in policy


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
        policy, varied, _ = policies.draw(script, principals[kind])
        if is_for_radosgw(policy):
            script.setting = (*varied, f"principal={kind}")
            script.s3("PutBucketPolicy", "one", "", document("policy", policy))
            for _ in range(7):
                probe(script, script.one(["fellow", "stranger", "fellow", "stranger", "anonymous"]), "")

    script.repeat(LENGTH, {round_of_requests: 1})


def limited_keys(script: Script) -> None:
    """IAM users, and sessions with a policy of their own."""
    fill(script)

    def round_of_requests() -> None:
        policy, script.setting, action = policies.draw(script, {})
        # MinIO refuses these for a session.
        if "NotAction" in policy or "IfExists" in policy:
            return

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

    script.repeat(LENGTH, {round_of_requests: 1})


def roles(script: Script) -> None:
    fill(script, "others", "account")

    def assume() -> None:
        policy, varied, _ = policies.draw(script, {})
        if not is_for_radosgw(policy):
            return

        role = f"role{len(script.calls)}"
        trusted = script.one(["owner", "owner", "owner", "fellow"])
        trust = {"Effect": "Allow", "Principal": {"AWS": [ref(f"{trusted}.arn")]}, "Action": ["sts:AssumeRole"]}
        script.setting = (*varied, f"trusted={trusted}")
        script.query("iam", "CreateRole", result=role, RoleName=role, AssumeRolePolicyDocument=policies.text(trust))
        script.query("iam", "PutRolePolicy", result=role, RoleName=role, PolicyName="rights", PolicyDocument=policy)

        arn = f"arn:aws:iam::{ref('account')}:role/{role}"
        seconds = script.one(["900", "900", "3600", "3600", "3600", "899", "3601"])
        asked = parameter("DurationSeconds", seconds)
        script.query("sts", "AssumeRole", asked, result=role, RoleArn=arn, RoleSessionName="session")
        if trusted == "owner" and seconds in ("900", "3600"):
            for _ in range(6):
                # For other actions radosgw gives a session all rights of the user who has asked for it.
                probe(script, role, script.one(["s3:GetObject", "s3:ListBucket"]))

    def own_session() -> None:
        script.setting = ()
        session = f"session{len(script.calls)}"
        script.query("sts", "GetSessionToken", result=session, DurationSeconds="900")
        for _ in range(3):
            probe(script, session, "")

    script.repeat(LENGTH, {assume: 8, own_session: 1})
