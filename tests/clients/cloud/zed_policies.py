"""Evaluates the default policies of the installed OpenStack Zed for the walk of rights in cloud-core's tests.

It fails if the walk's zed.txt has other verdicts. With LOLIGO_RECORD=1 it writes that file anew.
"""

import difflib
import importlib
import logging
import os
import sys
import textwrap
import warnings
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from oslo_config import cfg
from oslo_policy import policy

FOLDER = Path(__file__).resolve().parents[3] / "crates/cloud/cloud-core/tests/it/rights"

MODULES = {
    "identity": "keystone.common.policies",
    "image": "glance.policies",
    "volume": "cinder.policies",
    "network": "neutron.conf.policies",
    "key-manager": "barbican.common.policies",
    "load-balancer": "octavia.policies",
    "compute": "nova.policies",
    "placement": "placement.policies",
}
# Their databases hide another project's record before any policy is asked.
SCOPED_QUERIES = {"image", "volume", "network", "compute"}
RECORDS = ["none", "own", "user", "shared", "guest", "public"]
IMPLIED = {"admin": ["admin", "member", "reader"], "member": ["member", "reader"], "reader": ["reader"], "": []}

HEADER = """\
# The verdicts of Zed's default policies. tests/clients/cloud/zed_policies.py checks and writes this file.
#
# A block has a line for each kind of record (routes.txt), with + for each caller that is allowed and - for each
# that is refused. The policies with these verdicts follow.
"""


@dataclass(frozen=True)
class Caller:
    name: str
    # "system", "domain", a project, or None.
    scope: str | None
    role: str
    has_token: bool = True

    @property
    def user(self) -> str:
        return "member" if self.name == "unscoped" else self.name

    @property
    def project(self) -> str | None:
        return None if self.scope in ("system", "domain") else self.scope


CALLERS = [
    Caller("nobody", None, "", has_token=False),
    Caller("leaver", "first", "", has_token=False),
    Caller("unscoped", None, ""),
    Caller("system-admin", "system", "admin"),
    Caller("system-reader", "system", "reader"),
    Caller("domain-admin", "domain", "admin"),
    Caller("domain-member", "domain", "member"),
    Caller("domain-reader", "domain", "reader"),
    Caller("cloud-admin", "cloud", "admin"),
    Caller("project-admin", "first", "admin"),
    Caller("member", "first", "member"),
    Caller("colleague", "first", "member"),
    Caller("reader", "first", "reader"),
    Caller("other-admin", "second", "admin"),
    Caller("stranger", "second", "member"),
    Caller("other-member", "second", "member"),
    Caller("other-reader", "second", "reader"),
]


def credentials(caller: Caller) -> dict[str, Any]:
    roles = list(IMPLIED[caller.role])
    # Octavia admits nobody without a role of its own, which an operator gives to the users of a project.
    if caller.project:
        roles.append("load-balancer_observer" if caller.role == "reader" else "load-balancer_member")

    token = {}
    if caller.project:
        token = {"project": {"domain": {"id": "default"}}}
    if caller.scope == "domain":
        token = {"domain": {"id": "default"}}

    return {
        "user_id": caller.user,
        "project_id": caller.project,
        "tenant_id": caller.project,
        "domain_id": "default" if caller.scope == "domain" else None,
        "system_scope": "all" if caller.scope == "system" else None,
        "roles": roles,
        "is_admin": caller.role == "admin",
        "is_admin_project": True,
        "token": token,
    }


def is_shared_with(record: str, caller: Caller) -> bool:
    return record == "public" or (record == "shared" and caller.project == "second")


def target(record: str, caller: Caller) -> dict[str, Any]:
    """What the services tell their policies about a record."""
    project = {"none": caller.project, "public": "cloud"}.get(record, "first")
    user = caller.user if record == "none" else "member"
    network_owner = "second" if record == "guest" else project

    facts: dict[str, Any] = {
        "shared": is_shared_with(record, caller),
        "router:external": False,
        "visibility": "public" if record == "public" else "private",
        "member_id": "second" if record == "shared" else "no project",
        "network:tenant_id": network_owner,
        "target.role.domain_id": None,
        "enforce_new_defaults": True,
    }
    for key in ["project_id", "tenant_id", "owner", "ext_parent:tenant_id", "security_group:tenant_id"]:
        facts[key] = project
    for key in ["project.id", "limit.project_id", "secret.project_id", "container.project_id"]:
        facts[f"target.{key}"] = project

    facts["user_id"] = user
    for key in ["user.id", "token.user_id", "credential.user_id", "trust.trustor_user_id"]:
        facts[f"target.{key}"] = user
    for key in ["domain.id", "domain_id", "project.domain_id", "user.domain_id", "group.domain_id"]:
        facts[f"target.{key}"] = "default"
    facts["target.limit.project.domain_id"] = "default"

    for kind in ["secret", "container"]:
        facts[f"target.{kind}.creator_id"] = user
        facts[f"target.{kind}.read_project_access"] = True
        if record == "shared" and caller.user == "stranger":
            facts[f"target.{kind}.read"] = "read"
    return facts


def is_visible(service: str, record: str, caller: Caller) -> bool:
    if service not in SCOPED_QUERIES or record in ("none", "user") or caller.role == "admin":
        return True
    owns_network = record == "guest" and caller.project == "second"
    return caller.project == "first" or owns_network or is_shared_with(record, caller)


def enforcer_of(service: str, *, has_new_defaults: bool) -> policy.Enforcer:
    conf = cfg.ConfigOpts()
    conf([], default_config_files=[], default_config_dirs=[])
    enforcer = policy.Enforcer(conf, policy_file="no-such-file.yaml")
    conf.set_override("enforce_new_defaults", has_new_defaults, group="oslo_policy")
    enforcer.register_defaults(importlib.import_module(MODULES[service]).list_rules())
    enforcer.load_rules()
    return enforcer


def has_new_defaults(service: str, name: str) -> bool:
    """Zed comes with its old defaults. These two have no meaning without more than their policies."""
    # Barbican's old ones are for the roles `creator`, `observer` and `audit`.
    if service == "key-manager":
        return True
    # Glance's old ones allow every change, and its code then checks the owner as the new ones do.
    return service == "image" and not name.startswith(("get_", "list_", "download_"))


def verdict(enforcers: dict[tuple[str, bool], policy.Enforcer], full_name: str, record: str, caller: Caller) -> bool:
    if full_name.startswith("*"):
        return {"*anyone": True, "*token": caller.has_token, "*agent": False}[full_name]

    service, name = full_name.split("/")
    enforcer = enforcers[service, has_new_defaults(service, name)]
    if not caller.has_token or not is_visible(service, record, caller):
        return False
    return bool(enforcer.authorize(name, target(record, caller), credentials(caller)))


def named_policies() -> list[str]:
    names = set()
    service = ""
    for line in (FOLDER / "routes.txt").read_text().splitlines():
        if line.startswith("["):
            service = line.strip("[]")
        elif line and not line.startswith("#"):
            name = line.split()[2]
            names.add(name if name.startswith("*") or "/" in name else f"{service}/{name}")
    return sorted(names)


def table() -> str:
    # It brings the kinds of checks that only Neutron's policies use.
    importlib.import_module("neutron.policy")
    enforcers = {
        (service, is_new): enforcer_of(service, has_new_defaults=is_new)
        for service in MODULES
        for is_new in (False, True)
    }

    blocks: dict[str, list[str]] = {}
    for name in named_policies():
        lines = ""
        for record in RECORDS:
            signs = "".join("+" if verdict(enforcers, name, record, caller) else "-" for caller in CALLERS)
            lines += f"{record:6} {signs}\n"
        blocks.setdefault(lines, []).append(name)

    def wrapped(words: list[str], indent: str) -> str:
        wrapper = textwrap.TextWrapper(110, indent, indent, break_long_words=False, break_on_hyphens=False)
        return wrapper.fill(" ".join(words)) + "\n"

    text = HEADER + "\n" + wrapped([caller.name for caller in CALLERS], "callers ")
    return text + "".join(f"\n{lines}{wrapped(names, '    ')}" for lines, names in blocks.items())


def main() -> None:
    warnings.simplefilter("ignore")
    logging.disable(logging.WARNING)

    path = FOLDER / "zed.txt"
    text = table()
    if os.environ.get("LOLIGO_RECORD"):
        path.write_text(text)

    difference = list(difflib.unified_diff(path.read_text().splitlines(), text.splitlines(), "zed.txt", "Zed"))
    if difference:
        sys.exit("\n".join(difference))
    print(f"{len(named_policies())} policies give the verdicts of zed.txt")


if __name__ == "__main__":
    main()
