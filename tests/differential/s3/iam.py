"""The themes of IAM: an account's users, groups, roles, policies and providers, and the sessions of web identities."""

import json
import re
from dataclasses import replace

from differential.engine.calls import Answer, Call, Names, ref
from differential.engine.sides import play_call
from differential.s3 import iam_shapes, policies
from differential.s3.iam_model import KINDS, IamModel
from differential.s3.iam_shapes import HOLDERS, ISSUER, PROVIDER, identifier
from differential.s3.objects import LENGTH
from differential.s3.script import Script

ACCOUNT = f"arn:aws:iam::{ref('account')}"
HOST = ISSUER.removeprefix("https://")
PROVIDER_ARN = f"{ACCOUNT}:oidc-provider/{HOST}"

# Their parameters are those of botocore's model.
ACTIONS = f"""
    GetAccountSummary GetCallerIdentity UpdateUser UpdateGroup UpdateRole UpdateRoleDescription UpdateAssumeRolePolicy
    ListPolicies List{PROVIDER}s AddUserToGroup RemoveUserFromGroup ListGroupsForUser
    CreateAccessKey ListAccessKeys UpdateAccessKey DeleteAccessKey
    CreatePolicyVersion GetPolicyVersion SetDefaultPolicyVersion DeletePolicyVersion ListPolicyVersions
    AddClientIDTo{PROVIDER} RemoveClientIDFrom{PROVIDER} Update{PROVIDER}Thumbprint
    ListSSHPublicKeys ListSigningCertificates ListServiceSpecificCredentials ListMFADevices ListVirtualMFADevices
    ListInstanceProfilesForRole ListInstanceProfiles GetLoginProfile DeleteLoginProfile
""".split()
for kind in KINDS:
    ACTIONS += [f"Create{kind}", f"Get{kind}", f"Delete{kind}"]
    ACTIONS += [f"Tag{kind}", f"Untag{kind}", f"List{kind}Tags"] * (kind != "Group")
for kind in HOLDERS:
    ACTIONS += [f"{verb}{kind}Policy" for verb in ("Put", "Get", "Delete", "Attach", "Detach")]
    ACTIONS += [f"List{kind}s", f"List{kind}Policies", f"ListAttached{kind}Policies"]

TRUST = [
    policies.text({"Effect": "Allow", "Principal": {"AWS": who}, "Action": "sts:AssumeRole"}) for who in ("*", f"{ACCOUNT}:root")
]
RIGHTS = [policies.text({"Effect": "Allow", "Action": action, "Resource": "*"}) for action in ("s3:GetObject", "s3:*")]
# The usual values of each parameter, and those that AWS refuses. A list's members have commas between them.
VALUES = {
    "UserName": (["app", "App", "ci@example.com", "n" * 64], ["two words", "n" * 129]),
    "GroupName": (["readers", "Readers", "g" * 128], ["a/b", "g" * 129]),
    "RoleName": (["lake", "Lake", "web+app"], ["n" * 65]),
    "PolicyName": (["read", "write"], ["two words"]),
    "PolicyArn": ([f"{ACCOUNT}:policy/{name}" for name in ("read", "write", "apps/read")], []),
    "Path": (["/", "/apps/", "/apps/web/"], ["apps", "/apps", f"/{'p' * 511}/"]),
    "PathPrefix": (["/", "/apps/", "/other/"], []),
    "MaxItems": (["1", "1", "1000"], ["0", "1001"]),
    "Description": (["For the data lake", "é" * 1000], ["d" * 1001]),
    "MaxSessionDuration": (["3600", "43200"], ["3599", "43201"]),
    "PolicyDocument": (RIGHTS, ["{", TRUST[0]]),
    "AssumeRolePolicyDocument": (TRUST, ["{", RIGHTS[0]]),
    "Url": ([ISSUER], []),
    f"{PROVIDER}Arn": ([PROVIDER_ARN], []),
    "ClientID": (["s3", "web"], []),
    "ClientIDList": (["s3", "s3,web"], []),
    "ThumbprintList": (["a" * 40, f"{'a' * 40},{'b' * 40}"], []),
    "Tags": (["team=red", "team=blue,cost center=", f"{'é' * 128}={'é' * 256}"], ["=v", f"{'k' * 129}=v", f"k={'v' * 257}"]),
    "TagKeys": (["team", "absent,cost center"], []),
    "Status": (["Active", "Inactive"], ["Paused"]),
    "Scope": (["Local"], ["Other"]),
    "OnlyAttached": (["true", "false"], []),
    "SetAsDefault": (["true", "false"], []),
    "VersionId": (["v1", "v2", "v3"], []),
    "ServiceName": (["codecommit.amazonaws.com"], []),
    "AssignmentStatus": (["Any"], []),
}
VALUES |= {f"New{name}": VALUES[name] for name in ("UserName", "GroupName", "Path")}
# What AWS refuses and release 0.5 has taken: an action, one of its parameters, and the value or `None`.
TOLERATED = {
    "tag-letters": ("TagRole", "Tags", "a;b=c!"),
    "thumbprint": (f"Update{PROVIDER}Thumbprint", "ThumbprintList", "short"),
    "client-id": (f"AddClientIDTo{PROVIDER}", "ClientID", "c" * 256),
    "policy-path": ("CreatePolicy", "Path", "/a!b/"),
    "no-tags": ("TagRole", "Tags", None),
    "no-description": ("UpdateRoleDescription", "Description", None),
}


def encode(name: str, value: str) -> dict[str, str]:
    if not name.endswith(("List", "Keys", "Tags")):
        return {name: value}

    query = {}
    for number, member in enumerate(value.split(","), 1):
        if name == "Tags":
            query[f"Tags.member.{number}.Key"], _, query[f"Tags.member.{number}.Value"] = member.partition("=")
        else:
            query[f"{name}.member.{number}"] = member
    return query


class Iam:
    """The model runs beside the draws, so that they know what exists."""

    def __init__(self, script: Script) -> None:
        self.script = script
        self.model = IamModel()
        self.names = Names(self.model.begin(), self.model.absent)
        # The user and the id of each key.
        self.keys: list[tuple[str, str]] = []
        script.begin("account", "others")
        play_call(self.model, script.calls[-1], self.names)

    def is_absent(self, action: str, call: Call) -> bool:
        """Whether the call's entity is absent, or that of its new name."""
        self.model.select(call)
        query = self.names.resolve(call.arguments["query"])
        if found := re.fullmatch(f"Create({'|'.join(KINDS)})", action):
            return not self.model.has(found[1], query.get(f"{found[1]}Name", HOST))
        return not all(self.model.has(kind, query[identifier(kind)]) for kind in KINDS if identifier(kind) in query)

    def send(self, action: str, values: dict[str, str], *traits: str, caller: str = "owner", is_last: bool = False) -> Answer:
        """Only the last call may be one that loligo allows and AWS refuses: no later one could be compared."""
        query = {"Action": action}
        for name, value in values.items():
            query |= encode(name, value)

        arguments = {"method": "POST", "service": iam_shapes.service_of(action), "query": query}
        changes = () if re.match("Get|List|Assume", action) else ("",)
        call = Call(action, caller, arguments, self.script.new_name(), traits, changes=changes)
        if any(trait.startswith("odd=") for trait in traits):
            call = replace(call, traits=(*traits, "absent" if self.is_absent(action, call) else "present"))
        self.script.add(call)

        answer = play_call(self.model, self.script.calls[-1], self.names)
        assert answer
        if answer.outcome.endswith(("third key", "its versions")) and not is_last:
            self.script.calls.pop()
        return answer

    def last(self, part: str) -> str:
        return ref(f"{self.script.calls[-1].result}.{part}")

    def usual(self, action: str) -> dict[str, str]:
        script = self.script
        shape = iam_shapes.operation(action).input_shape
        values = {}
        for name in [name for name in shape.members if name in VALUES] if shape else []:
            # Without `UserName` a call is about the account itself, and without `Scope` also about AWS's own policies.
            is_needed = name in (*shape.required_members, "UserName", "Scope") or (action, name) == (
                "UpdateRole",
                "MaxSessionDuration",
            )
            if is_needed or script.chance(0.4):
                values[name] = script.one(self.choices(action, name)[0])

        if shape and "AccessKeyId" in shape.members:
            values["UserName"], values["AccessKeyId"] = script.one(self.keys or [("app", "AKIA0000000000000000")])
        if action == "ListAccessKeys" and "MaxItems" in values:
            # Keys come in the order of their ids, which each side draws.
            values["MaxItems"] = "2"
        return values

    def choices(self, action: str, name: str) -> tuple[list[str], list[str]]:
        is_trust = (action, name) == ("UpdateAssumeRolePolicy", "PolicyDocument")
        return VALUES["AssumeRolePolicyDocument" if is_trust else name]

    def call(self, action: str) -> None:
        values = self.usual(action)
        answer = self.send(action, values)
        if action == "CreateAccessKey" and answer.is_success:
            self.keys.append((values["UserName"], self.last("access")))
        while "/NextToken" in answer.facts:
            answer = self.send(action, values | {"Marker": self.last("next")})

    def create(self) -> None:
        self.call(self.script.one(action for action in ACTIONS if re.match("Create|Put|Attach|Add", action)))

    def any_call(self) -> None:
        self.call(self.script.one(ACTIONS))

    def odd_call(self) -> None:
        action = self.script.one(ACTIONS)
        values = self.usual(action)
        odd = [(name, value) for name in values if name in VALUES for value in self.choices(action, name)[1]]
        if odd:
            name, value = self.script.one(odd)
            self.send(action, values | {name: value}, f"odd={name}")

    def strangers_call(self) -> None:
        """The owner's names mean nothing in another account."""
        action = self.script.one(action for action in ACTIONS if not re.match("Create|GetCaller", action))
        values = self.usual(action)
        if not any(name.endswith("Arn") for name in values):
            self.send(action, values, caller="stranger")

    def make_provider(self, **more: str) -> None:
        self.send(f"Create{PROVIDER}", {"Url": ISSUER, "ThumbprintList": "a" * 40, **more})

    def end_with_a_tolerated_call(self) -> None:
        role = {"RoleName": "last"}
        policy = {"PolicyName": "last", "PolicyDocument": RIGHTS[0]}
        kind = self.script.one([*TOLERATED, "third-key", "versions", "duration"])
        self.send("CreateRole", role | {"AssumeRolePolicyDocument": TRUST[0], "MaxSessionDuration": "43200"})

        if kind == "third-key":
            self.send("CreateUser", {"UserName": "last"})
            for _ in range(3):
                self.send("CreateAccessKey", {"UserName": "last"}, is_last=True)
        elif kind == "versions":
            arn = {"PolicyArn": f"{ACCOUNT}:policy/last"}
            self.send("CreatePolicy", policy)
            for _ in range(5):
                self.send("CreatePolicyVersion", arn | {"PolicyDocument": RIGHTS[1]})
            self.send("DeletePolicyVersion", arn | {"VersionId": "v2"})
            self.send("CreateUser", {"UserName": "last"})
            for verb in ("Attach", "Detach"):
                self.send(f"{verb}UserPolicy", arn | {"UserName": "last"})
            self.send("DeletePolicy", arn, is_last=True)
        elif kind == "duration":
            self.send("UpdateRole", role | {"Description": "other"})
            self.send("GetRole", role, "after:no-duration")
        else:
            self.make_provider()
            action, name, value = TOLERATED[kind]
            values = policy if action == "CreatePolicy" else role if "Role" in action else {f"{PROVIDER}Arn": PROVIDER_ARN}
            self.send(action, values | ({name: value} if value else {}), f"tolerated={kind}")


def iam(script: Script) -> None:
    it = Iam(script)
    script.repeat(25, {it.create: 1})
    script.repeat(LENGTH, {it.create: 3, it.any_call: 15, it.odd_call: 2, it.strangers_call: 2})
    it.end_with_a_tolerated_call()


TOKEN = {"iss": ISSUER, "sub": "system:serviceaccount:lake:reader", "aud": "s3"}
TOKENS: dict[str, dict[str, object]] = {
    "right": {},
    "other-subject": {"sub": "system:serviceaccount:lake:writer"},
    "other-namespace": {"sub": "system:serviceaccount:web:reader"},
    "other-audience": {"aud": "web"},
    "other-issuer": {"iss": "https://other.example.com"},
    "expired": {"exp": 1_000_000_000},
    "forged": {"is_forged": True},
}
CONDITIONS = {
    "subject": {"StringEquals": {f"{HOST}:sub": TOKEN["sub"]}},
    "namespace": {"StringLike": {f"{HOST}:sub": "system:serviceaccount:lake:*"}},
    "audience": {"StringEquals": {f"{HOST}:aud": "s3"}},
    "both": {"StringEquals": {f"{HOST}:aud": "s3", f"{HOST}:sub": TOKEN["sub"]}},
}


def web_identities(script: Script) -> None:
    it = Iam(script)
    provider = {f"{PROVIDER}Arn": PROVIDER_ARN}
    it.make_provider(ClientIDList="s3")
    for role, condition in CONDITIONS.items():
        trust = {"Effect": "Allow", "Principal": {"Federated": PROVIDER_ARN}, "Action": "sts:AssumeRoleWithWebIdentity"}
        it.send("CreateRole", {"RoleName": role, "AssumeRolePolicyDocument": policies.text(trust | {"Condition": condition})})
    it.send("CreateRole", {"RoleName": "keys", "AssumeRolePolicyDocument": TRUST[0]})

    def assume() -> None:
        role = script.one([*CONDITIONS, *CONDITIONS, "keys", "absent"])
        kind = script.one(TOKENS) if script.chance(0.5) else "right"
        token = json.dumps({**TOKEN, **TOKENS[kind]})
        values = {"RoleArn": f"{ACCOUNT}:role/{role}", "RoleSessionName": "pod", "WebIdentityToken": token}
        values |= script.some([("DurationSeconds", "900"), ("DurationSeconds", "3601"), ("Policy", RIGHTS[0])], 1)

        clients = {client for entity in it.model.all(PROVIDER) for client in entity.clients}
        traits = [f"token={kind}", f"role={role}", "clients=some" if clients else "clients=none"]
        answer = it.send("AssumeRoleWithWebIdentity", values, *traits, caller="anonymous")
        if answer.is_success and (clients or role in ("audience", "both")):
            it.send("GetCallerIdentity", {}, caller=script.calls[-1].result)

    def change_clients() -> None:
        action = script.one([f"AddClientIDTo{PROVIDER}", f"AddClientIDTo{PROVIDER}", f"RemoveClientIDFrom{PROVIDER}"])
        it.send(action, provider | {"ClientID": script.one(["s3", "web"])})

    def replace_provider() -> None:
        it.send(f"Delete{PROVIDER}", provider)
        assume()
        it.make_provider(ClientIDList="s3")

    script.repeat(LENGTH // 2, {assume: 12, change_clients: 3, replace_provider: 1})
