"""The theme of IAM: an account's users, groups, roles, policies and providers."""

import re

from differential.engine.calls import Call, ref
from differential.s3 import policies
from differential.s3.objects import LENGTH
from differential.s3.script import Script

ACCOUNT = f"arn:aws:iam::{ref('account')}"
ISSUER = "https://issuer.example.com"
PROVIDER = "OpenIDConnectProvider"
HOLDERS = ("User", "Group", "Role")
TAGGED = ("User", "Role", "Policy", PROVIDER)

# The parameters of each action. One with a question mark is optional.
ACTIONS = {
    "GetAccountSummary": "",
    "CreateUser": "UserName Path? Tags?",
    "CreateGroup": "GroupName Path?",
    "CreateRole": "RoleName AssumeRolePolicyDocument Path? Description? MaxSessionDuration? Tags?",
    "CreatePolicy": "PolicyName PolicyDocument Description? Tags?",
    f"Create{PROVIDER}": "Url ClientIDList ThumbprintList Tags?",
    "UpdateUser": "UserName NewUserName? NewPath?",
    "UpdateGroup": "GroupName NewGroupName? NewPath?",
    "UpdateRole": "RoleName Description? MaxSessionDuration?",
    "UpdateRoleDescription": "RoleName Description",
    "UpdateAssumeRolePolicy": "RoleName PolicyDocument",
    "ListPolicies": "Scope OnlyAttached?",
    f"List{PROVIDER}s": "",
    "AddUserToGroup": "GroupName UserName",
    "RemoveUserFromGroup": "GroupName UserName",
    "ListGroupsForUser": "UserName",
    "CreateAccessKey": "UserName",
    "ListAccessKeys": "UserName",
    "UpdateAccessKey": "UserName AccessKeyId Status",
    "DeleteAccessKey": "UserName AccessKeyId",
    "CreatePolicyVersion": "PolicyArn PolicyDocument SetAsDefault?",
    "GetPolicyVersion": "PolicyArn VersionId",
    "SetDefaultPolicyVersion": "PolicyArn VersionId",
    "DeletePolicyVersion": "PolicyArn VersionId",
    "ListPolicyVersions": "PolicyArn",
    f"AddClientIDTo{PROVIDER}": f"{PROVIDER}Arn ClientID",
    f"RemoveClientIDFrom{PROVIDER}": f"{PROVIDER}Arn ClientID",
    f"Update{PROVIDER}Thumbprint": f"{PROVIDER}Arn ThumbprintList",
    "ListSSHPublicKeys": "UserName",
    "ListSigningCertificates": "UserName",
    "ListServiceSpecificCredentials": "UserName",
    "ListMFADevices": "UserName",
    "ListVirtualMFADevices": "",
    "ListInstanceProfilesForRole": "RoleName",
    "ListInstanceProfiles": "",
    "GetLoginProfile": "UserName",
    "DeleteLoginProfile": "UserName",
    "GetCallerIdentity": "",
}


def identifier(kind: str) -> str:
    return f"{kind}Name" if kind in HOLDERS else f"{kind}Arn"


for kind in (*HOLDERS, "Policy", PROVIDER):
    ACTIONS |= {f"Get{kind}": identifier(kind), f"Delete{kind}": identifier(kind)}
for kind in TAGGED:
    own = identifier(kind)
    ACTIONS |= {f"Tag{kind}": f"{own} Tags", f"Untag{kind}": f"{own} TagKeys", f"List{kind}Tags": own}
for kind in HOLDERS:
    own = identifier(kind)
    ACTIONS |= {
        f"List{kind}s": "PathPrefix? MaxItems?",
        f"Put{kind}Policy": f"{own} PolicyName PolicyDocument",
        f"Get{kind}Policy": f"{own} PolicyName",
        f"Delete{kind}Policy": f"{own} PolicyName",
        f"List{kind}Policies": f"{own} MaxItems?",
        f"Attach{kind}Policy": f"{own} PolicyArn",
        f"Detach{kind}Policy": f"{own} PolicyArn",
        f"ListAttached{kind}Policies": own,
    }

TRUST = [
    policies.text({"Effect": "Allow", "Principal": {"AWS": who}, "Action": "sts:AssumeRole"}) for who in ("*", f"{ACCOUNT}:root")
]
RIGHTS = [policies.text({"Effect": "Allow", "Action": action, "Resource": "*"}) for action in ("s3:GetObject", "s3:*")]
# The usual values of each parameter, and those that AWS refuses.
VALUES = {
    "UserName": (["app", "ci@example.com"], ["two words", "n" * 65]),
    "GroupName": (["readers", "writers"], ["a/b"]),
    "RoleName": (["lake", "web+app"], ["n" * 65]),
    "PolicyName": (["read", "write"], ["two words"]),
    "PolicyArn": ([f"{ACCOUNT}:policy/read", f"{ACCOUNT}:policy/write"], []),
    "Path": (["/", "/apps/", "/apps/web/"], ["apps", "/apps"]),
    "PathPrefix": (["/", "/apps/", "/other/"], []),
    "MaxItems": (["1", "1000"], ["0", "1001"]),
    "Description": (["For the data lake", "other"], ["d" * 1001]),
    "MaxSessionDuration": (["3600", "43200"], ["3599", "43201"]),
    "PolicyDocument": (RIGHTS, ["{", TRUST[0]]),
    "AssumeRolePolicyDocument": (TRUST, ["{", RIGHTS[0]]),
    "Url": ([ISSUER], []),
    f"{PROVIDER}Arn": ([f"{ACCOUNT}:oidc-provider/issuer.example.com"], []),
    "ClientID": (["s3", "web"], []),
    "ClientIDList": (["s3"], []),
    "ThumbprintList": (["a" * 40, "b" * 40], []),
    "Tags": (["team=red", "team=blue", "cost center="], ["=v", f"{'k' * 129}=v"]),
    "TagKeys": (["team", "absent"], []),
    "Status": (["Active", "Inactive"], ["Paused"]),
    "Scope": (["Local"], []),
    "OnlyAttached": (["true", "false"], []),
    "SetAsDefault": (["true", "false"], []),
    "VersionId": (["v1", "v2", "v3"], []),
}
VALUES |= {f"New{name}": VALUES[name] for name in ("UserName", "GroupName", "Path")}


def encode(name: str, value: str) -> dict[str, str]:
    if name == "Tags":
        key, _, text = value.partition("=")
        return {"Tags.member.1.Key": key, "Tags.member.1.Value": text}
    return {f"{name}.member.1" if name.endswith(("List", "Keys")) else name: value}


def iam(script: Script) -> None:
    script.begin("account")
    keys: list[tuple[str, str]] = []

    def call(action: str, may_be_odd: bool = False) -> None:
        names = [name.rstrip("?") for name in ACTIONS[action].split() if not name.endswith("?") or script.chance(0.4)]
        choices = {name: VALUES[name] for name in names if name != "AccessKeyId"}
        if action == "UpdateAssumeRolePolicy":
            choices["PolicyDocument"] = VALUES["AssumeRolePolicyDocument"]
        values = {name: script.one(usual) for name, (usual, _) in choices.items()}

        traits: tuple[str, ...] = ()
        odd = [(name, value) for name, (_, refused) in choices.items() for value in refused]
        if may_be_odd and odd and script.chance(0.1):
            name, values[name] = script.one(odd)
            traits = (f"odd={name}",)
        if "AccessKeyId" in names:
            values["UserName"], values["AccessKeyId"] = script.one(keys or [("app", "AKIA0000000000000000")])

        result = script.new_name() if action == "CreateAccessKey" else ""
        if result and not traits:
            keys.append((values["UserName"], ref(f"{result}.access")))

        query = {"Action": action}
        for name, value in values.items():
            query |= encode(name, value)
        arguments = {"method": "POST", "service": "sts" if action == "GetCallerIdentity" else "iam", "query": query}
        changes = () if re.match("Get|List", action) else ("",)
        script.add(Call(action, "owner", arguments, result, traits, changes=changes))

    def create() -> None:
        call(script.one(action for action in ACTIONS if re.match("Create|Put|Attach|Add", action)))

    script.repeat(20, {create: 1})
    script.repeat(LENGTH, {create: 1, lambda: call(script.one(ACTIONS), True): 6})
