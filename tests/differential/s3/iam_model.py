"""An account of IAM as AWS's API reference and botocore's model describe it. Neither radosgw 16 nor MinIO has one.

It gives each outcome, and those facts that follow from earlier calls.
"""

import json
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from differential.engine.calls import Answer, Call, Names
from differential.engine.sides import Side
from differential.s3.answers import canonical_policy
from differential.s3.iam import HOLDERS, PROVIDER, identifier

ACCOUNT = "123456789012"
KINDS = (PROVIDER, "User", "Group", "Role", "Policy")
NAME = r"[\w+=,.@-]"
PATTERNS = {
    "(New)?(User|Role)Name": f"{NAME}{{1,64}}",
    "(New)?(Group|Policy)Name": f"{NAME}{{1,128}}",
    "(New)?Path": "/|/.+/",
    "Description": ".{0,1000}",
    "Status": "Active|Inactive",
    r"Tags\.member\.1\.Key": ".{1,128}",
}
RANGES = {"MaxItems": range(1, 1001), "MaxSessionDuration": range(3600, 43201)}
KEYS_MAX = 2
VERSIONS_MAX = 5

# The lists that the model fills. Only here is an element of ours a difference if the model has none.
LISTS = re.compile(
    r".*/(Tags/member/Key|(PolicyNames|ClientIDList)/member|AttachedPolicies/member/PolicyArn|AccessKeyMetadata/member/Status)"
    r"|/(Users/member/UserName|Groups/member/GroupName|Roles/member/RoleName|Policies/member/PolicyName|.*List/member/Arn)"
)

Facts = dict[str, str]


class Refusal(Exception):
    """Has the outcome. Where loligo allows more, words follow the code, so that the list can name that case alone."""


def no_such_entity() -> Refusal:
    return Refusal("404 NoSuchEntity")


@dataclass(eq=False)
class Entity:
    kind: str
    name: str
    path: str = "/"
    # Further elements of its description.
    elements: Facts = field(default_factory=dict)
    tags: dict[str, str] = field(default_factory=dict)
    inline: dict[str, str] = field(default_factory=dict)
    attached: list["Entity"] = field(default_factory=list)
    groups: list["Entity"] = field(default_factory=list)
    # The status of each key.
    keys: dict[str, str] = field(default_factory=dict)
    versions: dict[str, str] = field(default_factory=dict)
    last_version: int = 1
    clients: list[str] = field(default_factory=list)

    @property
    def arn(self) -> str:
        return f"arn:aws:iam::{ACCOUNT}:{'oidc-provider' if self.kind == PROVIDER else self.kind.lower()}{self.path}{self.name}"

    def facts(self, prefix: str) -> Facts:
        own = {f"{self.kind}Name": self.name, "Path": self.path, "Arn": self.arn} | self.elements
        return {f"{prefix}/{name}": value for name, value in own.items()}


def listed(path: str, values: Iterable[str]) -> Facts:
    text = ", ".join(value for value in values if value)
    return {path: text} if text else {}


def check_document(text: str, is_trust: bool) -> str:
    try:
        statements = json.loads(text)["Statement"]
    except ValueError:
        raise Refusal("400 MalformedPolicyDocument") from None

    if any(("Principal" in statement) != is_trust for statement in statements):
        raise Refusal("400 MalformedPolicyDocument")
    return canonical_policy(text)


class IamModel(Side):
    def begin(self) -> Mapping[str, str]:
        self.entities: list[Entity] = []
        self.made_keys = 0
        self.has_begun = False
        return {"account": ACCOUNT}

    def end(self) -> None:
        pass

    def absent(self, name: str) -> str:
        return "0" * 32

    def send(self, call: Call, names: Names) -> Answer | None:
        if "aws" not in call.arguments["oracles"]:
            return None
        if call.operation == "Begin":
            self.has_begun = True
            return Answer("200")
        if not self.has_begun:
            return Answer("no callers")

        self.query: dict[str, str] = call.arguments["query"]
        try:
            self.validate()
            facts = self.run(call.operation)
        except Refusal as refusal:
            return Answer(str(refusal))

        results = {"access": facts["/AccessKey/AccessKeyId"]} if call.result else {}
        return Answer("200", facts, results)

    def validate(self) -> None:
        for name, value in self.query.items():
            patterns = [pattern for names, pattern in PATTERNS.items() if re.fullmatch(names, name)]
            if not all(re.fullmatch(pattern, value) for pattern in patterns) or name in RANGES and int(value) not in RANGES[name]:
                raise Refusal("400 ValidationError")

    def all(self, kind: str) -> list[Entity]:
        return sorted((entity for entity in self.entities if entity.kind == kind), key=lambda entity: entity.name)

    def find(self, kind: str) -> Entity:
        wanted = self.query[identifier(kind)]
        for entity in self.all(kind):
            if wanted in (entity.name, entity.arn):
                return entity
        raise no_such_entity()

    def claim(self, kind: str, name: str) -> None:
        if any(entity.name == name for entity in self.all(kind)):
            raise Refusal("409 EntityAlreadyExists")

    def page(self, path: str, values: list[str]) -> Facts:
        limit = int(self.query.get("MaxItems", 100))
        return listed(path, values[:limit]) | {"/IsTruncated": str(len(values) > limit).lower()}

    def holders(self, policy: Entity) -> list[Entity]:
        return [entity for entity in self.entities if policy in entity.attached]

    def members(self, group: Entity) -> list[Entity]:
        return [user for user in self.all("User") if group in user.groups]

    def run(self, action: str) -> Facts:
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
        return self.other(action)

    def create(self, kind: str) -> Facts:
        query = self.query
        name = query["Url"].removeprefix("https://") if kind == PROVIDER else query[f"{kind}Name"]
        entity = Entity(kind, name, query.get("Path", "/"))
        if kind == "Role":
            entity.elements = {"AssumeRolePolicyDocument": check_document(query["AssumeRolePolicyDocument"], True)}
        elif kind == "Policy":
            entity.versions = {"v1": check_document(query["PolicyDocument"], False)}
            entity.elements = {"DefaultVersionId": "v1"}
        self.claim(kind, name)

        self.entities.append(entity)
        if "Tags.member.1.Key" in query:
            self.about_tags("Tag", entity)
        if kind == PROVIDER:
            entity.clients = [query["ClientIDList.member.1"]]
            entity.elements = {"ThumbprintList/member": query["ThumbprintList.member.1"]}
            return {f"/{PROVIDER}Arn": entity.arn}

        facts = entity.facts(f"/{kind}")
        entity.elements |= {"MaxSessionDuration": "3600"} if kind == "Role" else {}
        entity.elements |= {name: query[name] for name in ("Description", "MaxSessionDuration") if name in query}
        return facts

    def get(self, entity: Entity) -> Facts:
        if entity.kind == PROVIDER:
            facts = {"/Url": entity.name, "/ThumbprintList/member": entity.elements["ThumbprintList/member"]}
            return facts | listed("/ClientIDList/member", entity.clients)

        facts = entity.facts(f"/{entity.kind}") | listed(f"/{entity.kind}/Tags/member/Key", sorted(entity.tags))
        if entity.kind == "Group":
            facts |= listed("/Users/member/UserName", (user.name for user in self.members(entity)))
        elif entity.kind == "Policy":
            facts["/Policy/AttachmentCount"] = str(len(self.holders(entity)))
        return facts

    def delete(self, entity: Entity) -> Facts:
        is_used = self.holders(entity) or self.members(entity)
        if is_used or entity.inline or entity.attached or entity.groups or entity.keys:
            raise Refusal("409 DeleteConflict")
        if len(entity.versions) > 1:
            raise Refusal("409 DeleteConflict for its versions")

        self.entities.remove(entity)
        return {}

    def update(self, entity: Entity) -> Facts:
        name = self.query.get(f"New{entity.kind}Name", entity.name)
        if name != entity.name:
            self.claim(entity.kind, name)

        entity.name = name
        entity.path = self.query.get("NewPath", entity.path)
        entity.elements |= {name: self.query[name] for name in ("Description", "MaxSessionDuration") if name in self.query}
        return {}

    def about_tags(self, verb: str, entity: Entity) -> Facts:
        if verb == "Tag":
            entity.tags[self.query["Tags.member.1.Key"]] = self.query["Tags.member.1.Value"]
        elif verb == "Untag":
            entity.tags.pop(self.query["TagKeys.member.1"], None)
        else:
            keys = sorted(entity.tags)
            return listed("/Tags/member/Key", keys) | listed("/Tags/member/Value", (entity.tags[key] for key in keys))
        return {}

    def about_policies(self, verb: str, entity: Entity) -> Facts:
        name = self.query.get("PolicyName", "")
        if verb == "List":
            return self.page("/PolicyNames/member", sorted(entity.inline))
        if verb == "ListAttached":
            return listed("/AttachedPolicies/member/PolicyArn", sorted(policy.arn for policy in entity.attached))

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
            return {f"/{entity.kind}Name": entity.name, "/PolicyName": name, "/PolicyDocument": entity.inline[name]}
        else:
            del entity.inline[name]
        return {}

    def about_keys(self, action: str, user: Entity) -> Facts:
        if action == "ListAccessKeys":
            return listed("/AccessKeyMetadata/member/Status", sorted(user.keys.values()))
        if action == "CreateAccessKey":
            if len(user.keys) == KEYS_MAX:
                raise Refusal("409 LimitExceeded for a third key")
            self.made_keys += 1
            access = f"AKIA{self.made_keys:016}"
            user.keys[access] = "Active"
            return {"/AccessKey/AccessKeyId": access, "/AccessKey/UserName": user.name, "/AccessKey/Status": "Active"}

        access = self.query["AccessKeyId"]
        if access not in user.keys:
            raise no_such_entity()
        if action == "UpdateAccessKey":
            user.keys[access] = self.query["Status"]
        else:
            del user.keys[access]
        return {}

    def about_versions(self, action: str, policy: Entity) -> Facts:
        default = policy.elements["DefaultVersionId"]
        if action == "ListPolicyVersions":
            return listed("/Versions/member/VersionId", sorted(policy.versions))
        if action == "CreatePolicyVersion":
            document = check_document(self.query["PolicyDocument"], False)
            if len(policy.versions) == VERSIONS_MAX:
                raise Refusal("409 LimitExceeded")
            policy.last_version += 1
            version = f"v{policy.last_version}"
            policy.versions[version] = document
            if self.query.get("SetAsDefault") == "true":
                policy.elements["DefaultVersionId"] = version
            return {
                "/PolicyVersion/VersionId": version,
                "/PolicyVersion/IsDefaultVersion": self.query.get("SetAsDefault", "false"),
            }

        version = self.query["VersionId"]
        if version not in policy.versions:
            raise no_such_entity()
        if action == "GetPolicyVersion":
            is_default = str(version == default).lower()
            return {"/PolicyVersion/Document": policy.versions[version], "/PolicyVersion/IsDefaultVersion": is_default}

        if action == "SetDefaultPolicyVersion":
            policy.elements["DefaultVersionId"] = version
        elif version == default:
            raise Refusal("409 DeleteConflict")
        else:
            del policy.versions[version]
        return {}

    def list_entities(self, action: str) -> Facts:
        kind = action.removeprefix("List").removesuffix("s")
        if kind in HOLDERS:
            names = [entity.name for entity in self.all(kind) if entity.path.startswith(self.query.get("PathPrefix", "/"))]
            return self.page(f"/{kind}s/member/{kind}Name", names)
        if kind == PROVIDER:
            return listed(f"/{PROVIDER}List/member/Arn", (entity.arn for entity in self.all(kind)))
        if action == "ListPolicies":
            wanted = [policy for policy in self.all("Policy") if self.holders(policy) or self.query.get("OnlyAttached") != "true"]
            return listed("/Policies/member/PolicyName", (policy.name for policy in wanted))
        if action == "ListGroupsForUser":
            return listed("/Groups/member/GroupName", sorted(group.name for group in self.find("User").groups))

        # Nobody has devices, certificates or profiles.
        for kind in HOLDERS:
            if identifier(kind) in self.query:
                self.find(kind)
        return {}

    def other(self, action: str) -> Facts:
        query = self.query
        if action == "GetCallerIdentity":
            return {"/Account": ACCOUNT, "/Arn": f"arn:aws:iam::{ACCOUNT}:root"}
        if action == "GetAccountSummary":
            return {}
        if action.endswith("LoginProfile"):
            raise no_such_entity()

        if action == "UpdateRoleDescription":
            self.update(self.find("Role"))
        elif action == "UpdateAssumeRolePolicy":
            role = self.find("Role")
            role.elements["AssumeRolePolicyDocument"] = check_document(query["PolicyDocument"], True)
        elif action.endswith("Group"):
            user = self.find("User")
            group = self.find("Group")
            user.groups = [other for other in user.groups if other is not group] + [group] * (action == "AddUserToGroup")
        elif action.endswith("Thumbprint"):
            self.find(PROVIDER).elements["ThumbprintList/member"] = query["ThumbprintList.member.1"]
        else:
            provider = self.find(PROVIDER)
            clients = set(provider.clients) - {query["ClientID"]}
            provider.clients = sorted(clients | {query["ClientID"]} if action.startswith("Add") else clients)
        return {}
