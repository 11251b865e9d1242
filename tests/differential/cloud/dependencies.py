"""How calls depend on things that they do not name.

The draw links only the things that were used in one call. But a floating IP needs whichever router leads to its port,
a new application credential takes an access rule that its user already has, and a new volume its project's default type.
"""

import re
from collections.abc import Sequence
from dataclasses import replace

from differential.engine.calls import REFERENCE, Call, Transcript

# The ways from routers' gateways to ports.
ROUTING = "network/routing/"
OF_ROUTING = re.compile(
    r"network (PUT /routers/\{router\}(/\w+_router_interface)?|DELETE /routers/\{router\}"
    r"|PUT /floatingips/\{floatingip\}( bind)?|POST /floatingips(/\{floatingip\}/port_forwardings)?)"
)
# What has no bearing on those ways.
PLAIN_FIELDS = re.compile(r"(by|name|description|admin_state_up|floating_network_id)=.*")
DEFAULT_GROUP = re.compile(r"/(os-)?security-groups/@\{security_group_[ab]\.id\}")


def with_dependencies(calls: Sequence[Call], theirs: Transcript) -> list[Call]:
    """It also adds the traits `port=interface`, `port=floating` and `group=default`, which tell what a path names."""
    roles: dict[str, set[str]] = {}
    # By the path that has set it: the scopes of a project's default type.
    default_types: dict[str, tuple[str, ...]] = {}
    widened = []
    for call, answer in zip(calls, theirs, strict=True):
        path = call.arguments.get("path", "")
        uses = list(call.uses)
        changes = list(call.changes)
        traits = [f"port={role}" for name in REFERENCE.findall(path) for role in sorted(roles.get(name, ()))]

        is_moved = call.operation.startswith("network PUT /ports/") and has_trait(call, "device_id|fixed_ips|subnet_id")
        is_plain = call.operation.split()[1] != "DELETE" and all(map(PLAIN_FIELDS.fullmatch, call.traits))
        if (traits and is_moved) or (OF_ROUTING.fullmatch(call.operation) and not is_plain):
            uses.append(ROUTING)
            changes.append(ROUTING)

        if call.operation.endswith("/application_credentials") and has_trait(call, "method"):
            uses.append("identity/access_rule")
        if call.operation.startswith("identity GET /users/{me}/access_rules/"):
            # Its id was taken from a list, in which either side may have kept an older rule.
            uses.append("identity/access_rule")
        if call.operation.startswith("identity DELETE /users/{me}/access_rules/"):
            uses.append("identity/application_credential")
        if re.fullmatch("volume POST /volumes( .*)?", call.operation) and not has_trait(call, "volume_type"):
            uses += [scope for scopes in default_types.values() for scope in scopes]
        if call.operation == "volume POST /groups/action" and has_trait(call, "group_snapshot_id"):
            # Cinder lets a transfer take the snapshots out of it.
            uses += ["volume/transfer", "volume/old_transfer"]
        if re.match("volume PUT /os-quota-(class-)?sets/", call.operation):
            # The answer has limits for each type.
            uses.append("volume/volume_type")
        if re.fullmatch("identity (GET|DELETE) /auth/tokens", call.operation):
            uses.append("identity/group")
        if DEFAULT_GROUP.fullmatch(path):
            traits.append("group=default")
            if has_trait(call, "stateful"):
                # A port that names no group is in this one.
                uses.append("network/port")

        if answer and answer.is_success and re.match("volume (PUT|DELETE) .*/default-types/", call.operation):
            default_types[path] = tuple(scope for scope in call.uses if scope.startswith("volume/volume_type"))
        if answer and answer.is_success and (role := role_given(call)):
            for name in REFERENCE.findall(" ".join(trait for trait in call.traits if trait.startswith("port_id="))):
                roles.setdefault(name, set()).add(role)
        widened.append(replace(call, traits=(*call.traits, *traits), uses=tuple(uses), changes=tuple(changes)))
    return widened


def has_trait(call: Call, fields: str) -> bool:
    return any(re.match(f"({fields})=", trait) for trait in call.traits)


def role_given(call: Call) -> str | None:
    """What a call makes of the port that it names."""
    if call.operation.endswith("/add_router_interface"):
        return "interface"
    if re.match("network (POST|PUT) /floatingips", call.operation):
        return "floating"
    return None
