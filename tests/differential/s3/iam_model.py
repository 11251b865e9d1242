"""Accounts of IAM as the documentation in botocore's model describes them. Neither radosgw 16 nor MinIO has one.

It gives whole answers, which `iam_shapes` checks. The documentation calls the deletion of an absent provider a success,
but lists `NoSuchEntity` for it too. Ceph's s3-tests want that error, so the model gives it.
"""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from typing import Any

from differential.engine.calls import Answer, Call, Names
from differential.engine.sides import Side
from differential.s3 import answers, iam_shapes
from differential.s3.iam_shapes import HOLDERS, ISSUER, PROVIDER, Result, identifier

ACCOUNT = "123456789012"
KINDS = (PROVIDER, "User", "Group", "Role", "Policy")
KEYS_MAX = 2
VERSIONS_MAX = 5
HOUR = "3600"
ID = "<id>"
TIME = "<time>"
# The element of each list that is always empty: nobody has devices, certificates or profiles.
EMPTY_LISTS = {
    "ListSigningCertificates": "Certificates",
    "ListInstanceProfilesForRole": "InstanceProfiles",
    **{f"List{name}": name for name in ("SSHPublicKeys", "MFADevices", "VirtualMFADevices", "InstanceProfiles")},
}


class Refusal(Exception):
    """`remark` follows the outcome where loligo allows more, so that the list can name that case alone."""

    def __init__(self, outcome: str, remark: str = "") -> None:
        self.outcome = outcome
        self.remark = remark


def no_such_entity() -> Refusal:
    return Refusal("404 NoSuchEntity")


@dataclass(eq=False)
class Entity:
    kind: str
    name: str
    path: str = "/"
    # Further elements of its description.
    elements: Result = field(default_factory=dict)
    tags: dict[str, str] = field(default_factory=dict)
    inline: dict[str, str] = field(default_factory=dict)
    attached: list["Entity"] = field(default_factory=list)
    groups: list["Entity"] = field(default_factory=list)
    # The status of each key.
    keys: dict[str, str] = field(default_factory=dict)
    versions: dict[str, str] = field(default_factory=dict)
    last_version: int = 1
    clients: set[str] = field(default_factory=set)

    @property
    def arn(self) -> str:
        return f"arn:aws:iam::{ACCOUNT}:{'oidc-provider' if self.kind == PROVIDER else self.kind.lower()}{self.path}{self.name}"

    def tag_list(self) -> list[Result]:
        return [{"Key": key, "Value": value} for key, value in sorted(self.tags.items())]


def check_document(text: str, is_trust: bool) -> str:
    try:
        statements = json.loads(text)["Statement"]
    except ValueError:
        raise Refusal("400 MalformedPolicyDocument") from None

    if any(("Principal" in statement) != is_trust for statement in statements):
        raise Refusal("400 MalformedPolicyDocument")
    return answers.canonical_policy(text)


def trusts(policy: str, provider: Entity, claims: Mapping[str, str]) -> bool:
    """For a policy of one statement, whose conditions compare claims with texts or patterns."""
    statement = json.loads(policy)["Statement"]
    if statement["Principal"] != {"Federated": provider.arn}:
        return False

    for operator, keys in statement.get("Condition", {}).items():
        for key, wanted in keys.items():
            found = claims[key.removeprefix(f"{provider.name}:")]
            if not (fnmatchcase(found, wanted) if operator == "StringLike" else found == wanted):
                return False
    return True


class IamModel(Side):
    def begin(self) -> Mapping[str, str]:
        self.accounts: dict[str, list[Entity]] = {"owner": [], "stranger": []}
        # The ARN of each session, by its access key.
        self.sessions: dict[str, str] = {}
        self.made_keys = 0
        self.has_begun = False
        return {"account": ACCOUNT}

    def end(self) -> None:
        pass

    def absent(self, name: str) -> str:
        return "0" * 32

    def mask(self, fact: str, value: str) -> str:
        return answers.mask(fact, value)

    def send(self, call: Call, names: Names) -> Answer | None:
        if "iam-model" not in call.arguments["oracles"]:
            return None
        if call.operation == "Begin":
            self.has_begun = True
            return Answer("200")
        if not self.has_begun:
            return Answer("no callers")

        action = call.operation
        self.select(call)
        self.session = self.sessions.get(names.value(f"{call.caller}.access"))
        try:
            if not iam_shapes.is_valid(action, self.query):
                raise Refusal("400 ValidationError")
            facts = iam_shapes.facts_of(action, self.run(action))
        except Refusal as refusal:
            iam_shapes.check_refusal(action, refusal.outcome)
            return Answer(f"{refusal.outcome} {refusal.remark}".strip())

        results = {part: facts[fact] for part, sources in answers.RESULTS.items() for fact in sources if fact in facts}
        return Answer("200", facts, results)

    def select(self, call: Call) -> None:
        self.query: Mapping[str, str] = call.arguments["query"]
        self.entities = self.accounts.get(call.caller, self.accounts["owner"])

    def has(self, kind: str, name: str) -> bool:
        """`name` may be an ARN. Case does not tell two names apart."""
        return any(name.lower() == entity.name.lower() or name == entity.arn for entity in self.all(kind))

    def all(self, kind: str) -> list[Entity]:
        return sorted((entity for entity in self.entities if entity.kind == kind), key=lambda entity: entity.name.lower())

    def find(self, kind: str) -> Entity:
        wanted = self.query[identifier(kind)]
        for entity in self.all(kind):
            if wanted.lower() == entity.name.lower() or wanted == entity.arn:
                return entity
        raise no_such_entity()

    def claim(self, kind: str, name: str) -> None:
        if self.has(kind, name):
            raise Refusal("409 EntityAlreadyExists")

    def new_key(self) -> str:
        self.made_keys += 1
        return f"AKIA{self.made_keys:016}"

    def members(self, name: str, suffix: str = "") -> list[str]:
        """The values of a parameter that is a list."""
        return [value for other, value in self.query.items() if re.fullmatch(rf"{name}\.member\.\d+{suffix}", other)]

    def page(self, name: str, items: list[Any]) -> Result:
        start = int(self.query.get("Marker", "0").removeprefix("marker-"))
        end = start + int(self.query.get("MaxItems", 100))
        marker = {"Marker": f"marker-{end}"} if end < len(items) else {}
        return {name: items[start:end], "IsTruncated": bool(marker), **marker}

    def below_prefix(self, entities: list[Entity]) -> list[Entity]:
        return [entity for entity in entities if entity.path.startswith(self.query.get("PathPrefix", "/"))]

    def holders(self, policy: Entity) -> list[Entity]:
        return [entity for entity in self.entities if policy in entity.attached]

    def users_of(self, group: Entity) -> list[Entity]:
        return [user for user in self.all("User") if group in user.groups]

    def summary(self, entity: Entity) -> Result:
        """As lists show it."""
        kind = entity.kind
        view = {f"{kind}Name": entity.name, f"{kind}Id": ID, "Path": entity.path, "Arn": entity.arn, "CreateDate": TIME}
        view |= entity.elements
        if kind != "Policy":
            return view

        view.pop("Description", None)
        counts = {"AttachmentCount": len(self.holders(entity)), "PermissionsBoundaryUsageCount": 0}
        return view | counts | {"IsAttachable": True, "UpdateDate": TIME}

    def describe(self, entity: Entity) -> Result:
        tags = {"Tags": entity.tag_list()} if entity.tags else {}
        return {entity.kind: self.summary(entity) | entity.elements | tags}

    def run(self, action: str) -> Result:
        if found := re.fullmatch(f"(Put|Get|Delete|List|Attach|Detach|ListAttached)({'|'.join(HOLDERS)})Polic(y|ies)", action):
            return self.about_policies(found[1], self.find(found[2]))
        if found := re.fullmatch(f"(Tag|Untag|List)({'|'.join(KINDS)})(Tags)?", action):
            if found[1] != "List" or found[3]:
                return self.about_tags(found[1], self.find(found[2]))
        if found := re.fullmatch(f"(Create|Get|Delete|Update)({'|'.join(KINDS)})", action):
            verb, kind = found.groups()
            if verb == "Create":
                return self.create(kind)
            return {"Get": self.get, "Delete": self.delete, "Update": self.update}[verb](self.find(kind))
        if "AccessKey" in action:
            return self.about_keys(action, self.find("User"))
        if "PolicyVersion" in action:
            return self.about_versions(action, self.find("Policy"))
        if action.startswith("List"):
            return self.list_entities(action)
        if action == "AssumeRoleWithWebIdentity":
            return self.assume_role()
        return self.other(action)

    def create(self, kind: str) -> Result:
        query = self.query
        name = query["Url"].removeprefix("https://") if kind == PROVIDER else query[f"{kind}Name"]
        entity = Entity(kind, name, query.get("Path", "/"))
        if kind == "Role":
            trust = check_document(query["AssumeRolePolicyDocument"], True)
            entity.elements = {"AssumeRolePolicyDocument": trust, "MaxSessionDuration": query.get("MaxSessionDuration", HOUR)}
        elif kind == "Policy":
            entity.versions = {"v1": check_document(query["PolicyDocument"], False)}
            entity.elements = {"DefaultVersionId": "v1"}
        self.claim(kind, name)

        self.entities.append(entity)
        self.about_tags("Tag", entity)
        if kind == PROVIDER:
            entity.clients = set(self.members("ClientIDList"))
            entity.elements = {"ThumbprintList": self.members("ThumbprintList")}
            return {f"{PROVIDER}Arn": entity.arn, "Tags": entity.tag_list()}

        if "Description" in query:
            entity.elements["Description"] = query["Description"]
        return self.describe(entity)

    def get(self, entity: Entity) -> Result:
        if entity.kind == PROVIDER:
            view = {"Url": entity.name, "ClientIDList": list(entity.clients), "CreateDate": TIME, "Tags": entity.tag_list()}
            return view | entity.elements
        if entity.kind == "Group":
            return self.describe(entity) | self.page("Users", [self.summary(user) for user in self.users_of(entity)])
        return self.describe(entity)

    def delete(self, entity: Entity) -> Result:
        is_used = self.holders(entity) or self.users_of(entity)
        if is_used or entity.inline or entity.attached or entity.groups or entity.keys:
            raise Refusal("409 DeleteConflict")
        if len(entity.versions) > 1:
            raise Refusal("409 DeleteConflict", "for its versions")

        self.entities.remove(entity)
        return {}

    def update(self, entity: Entity) -> Result:
        name = self.query.get(f"New{entity.kind}Name", entity.name)
        if name.lower() != entity.name.lower():
            self.claim(entity.kind, name)

        entity.name = name
        entity.path = self.query.get("NewPath", entity.path)
        if entity.kind == "Role":
            entity.elements["MaxSessionDuration"] = self.query.get("MaxSessionDuration", HOUR)
        if "Description" in self.query:
            entity.elements["Description"] = self.query["Description"]
        return {}

    def about_tags(self, verb: str, entity: Entity) -> Result:
        if verb == "List":
            return self.page("Tags", entity.tag_list())

        entity.tags |= zip(self.members("Tags", ".Key"), self.members("Tags", ".Value"), strict=True)
        for key in self.members("TagKeys"):
            entity.tags.pop(key, None)
        return {}

    def about_policies(self, verb: str, entity: Entity) -> Result:
        name = self.query.get("PolicyName", "")
        if verb == "List":
            return self.page("PolicyNames", sorted(entity.inline))
        if verb == "ListAttached":
            attached = sorted(self.below_prefix(entity.attached), key=lambda policy: policy.arn)
            return self.page("AttachedPolicies", [{"PolicyName": policy.name, "PolicyArn": policy.arn} for policy in attached])

        if verb == "Put":
            entity.inline[name] = check_document(self.query["PolicyDocument"], False)
        elif verb == "Attach":
            policy = self.find("Policy")
            entity.attached += [policy] * (policy not in entity.attached)
        elif verb == "Detach" and self.find("Policy") in entity.attached:
            entity.attached.remove(self.find("Policy"))
        elif name not in entity.inline:
            raise no_such_entity()
        elif verb == "Get":
            return {f"{entity.kind}Name": entity.name, "PolicyName": name, "PolicyDocument": entity.inline[name]}
        else:
            del entity.inline[name]
        return {}

    def about_keys(self, action: str, user: Entity) -> Result:
        def view(access: str) -> Result:
            return {"UserName": user.name, "AccessKeyId": access, "Status": user.keys[access], "CreateDate": TIME}

        if action == "ListAccessKeys":
            return self.page("AccessKeyMetadata", [view(access) for access in user.keys])
        if action == "CreateAccessKey":
            if len(user.keys) == KEYS_MAX:
                raise Refusal("409 LimitExceeded", "for a third key")
            access = self.new_key()
            user.keys[access] = "Active"
            return {"AccessKey": view(access) | {"SecretAccessKey": access.lower()}}

        access = self.query["AccessKeyId"]
        if access not in user.keys:
            raise no_such_entity()
        if action == "UpdateAccessKey":
            user.keys[access] = self.query["Status"]
        else:
            del user.keys[access]
        return {}

    def about_versions(self, action: str, policy: Entity) -> Result:
        def view(version: str) -> Result:
            return {"VersionId": version, "IsDefaultVersion": version == policy.elements["DefaultVersionId"], "CreateDate": TIME}

        if action == "ListPolicyVersions":
            return self.page("Versions", [view(version) for version in policy.versions])
        if action == "CreatePolicyVersion":
            document = check_document(self.query["PolicyDocument"], False)
            if len(policy.versions) == VERSIONS_MAX:
                raise Refusal("409 LimitExceeded")

            policy.last_version += 1
            version = f"v{policy.last_version}"
            policy.versions[version] = document
            if self.query.get("SetAsDefault") == "true":
                policy.elements["DefaultVersionId"] = version
            return {"PolicyVersion": view(version)}

        version = self.query["VersionId"]
        if version not in policy.versions:
            raise no_such_entity()
        if action == "GetPolicyVersion":
            return {"PolicyVersion": view(version) | {"Document": policy.versions[version]}}

        if action == "SetDefaultPolicyVersion":
            policy.elements["DefaultVersionId"] = version
        elif version == policy.elements["DefaultVersionId"]:
            raise Refusal("409 DeleteConflict")
        else:
            del policy.versions[version]
        return {}

    def list_entities(self, action: str) -> Result:
        kind = action.removeprefix("List").removesuffix("s")
        if kind in HOLDERS:
            return self.page(f"{kind}s", [self.summary(entity) for entity in self.below_prefix(self.all(kind))])
        if kind == PROVIDER:
            return {f"{PROVIDER}List": [{"Arn": entity.arn} for entity in self.all(kind)]}
        if action == "ListPolicies":
            policies = self.below_prefix(self.all("Policy"))
            wanted = [policy for policy in policies if self.holders(policy) or self.query.get("OnlyAttached") != "true"]
            return self.page("Policies", [self.summary(policy) for policy in wanted])
        if action == "ListGroupsForUser":
            groups = self.find("User").groups
            return self.page("Groups", [self.summary(group) for group in self.all("Group") if group in groups])

        for kind in HOLDERS:
            if identifier(kind) in self.query:
                self.find(kind)
        return self.page(EMPTY_LISTS[action], []) if action in EMPTY_LISTS else {}

    def assume_role(self) -> Result:
        """The token is given as its claims."""
        claims = json.loads(self.query["WebIdentityToken"])
        if claims.get("is_forged") or claims["iss"] != ISSUER:
            raise Refusal("400 InvalidIdentityToken")
        if "exp" in claims:
            raise Refusal("400 ExpiredTokenException")
        if not self.all(PROVIDER):
            raise Refusal("400 InvalidIdentityToken", "without a provider")

        # radosgw decides for a provider without client ids: it takes any audience.
        [provider] = self.all(PROVIDER)
        if provider.clients and claims["aud"] not in provider.clients:
            raise Refusal("400 InvalidIdentityToken")

        role = next((role for role in self.all("Role") if role.arn == self.query["RoleArn"]), None)
        if not role or not trusts(role.elements["AssumeRolePolicyDocument"], provider, claims):
            raise Refusal("403 AccessDenied")
        if int(self.query.get("DurationSeconds", HOUR)) > int(role.elements["MaxSessionDuration"]):
            raise Refusal("400 ValidationError")

        access = self.new_key()
        self.sessions[access] = f"arn:aws:sts::{ACCOUNT}:assumed-role/{role.name}/{self.query['RoleSessionName']}"
        secrets = {"SecretAccessKey": access.lower(), "SessionToken": access[::-1]}
        return {
            "Credentials": {"AccessKeyId": access, "Expiration": TIME} | secrets,
            "AssumedRoleUser": {"AssumedRoleId": ID, "Arn": self.sessions[access]},
            "SubjectFromWebIdentityToken": claims["sub"],
            "Provider": ISSUER,
            "Audience": claims["aud"],
        }

    def other(self, action: str) -> Result:
        query = self.query
        if action == "GetCallerIdentity" and self.session:
            return {"Account": ACCOUNT, "Arn": self.session, "UserId": ID}
        if action == "GetCallerIdentity":
            return {"Account": ACCOUNT, "Arn": f"arn:aws:iam::{ACCOUNT}:root", "UserId": ACCOUNT}
        if action == "GetAccountSummary":
            counts = {f"{kind}s": len(self.all(kind)) for kind in ("User", "Group")}
            return {"SummaryMap": counts | {"Policies": len(self.all("Policy"))}}
        if action.endswith("LoginProfile"):
            raise no_such_entity()

        if action == "UpdateRoleDescription":
            self.find("Role").elements["Description"] = query["Description"]
            return self.describe(self.find("Role"))

        if action == "UpdateAssumeRolePolicy":
            role = self.find("Role")
            role.elements["AssumeRolePolicyDocument"] = check_document(query["PolicyDocument"], True)
        elif action.endswith("Group"):
            user = self.find("User")
            group = self.find("Group")
            user.groups = [other for other in user.groups if other is not group] + [group] * (action == "AddUserToGroup")
        elif action.endswith("Thumbprint"):
            self.find(PROVIDER).elements["ThumbprintList"] = self.members("ThumbprintList")
        elif action.startswith("Add"):
            self.find(PROVIDER).clients.add(query["ClientID"])
        else:
            self.find(PROVIDER).clients.discard(query["ClientID"])
        return {}
