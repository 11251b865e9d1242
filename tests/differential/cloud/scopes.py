"""Makes the scopes of calls about servers and ports as narrow as is true.

A draw says that a call changes all that it names, and uses all that is linked to that. So one server that differs
would end the comparison of its network, and through that of every other server.
"""

import re
from dataclasses import replace

from differential.engine.calls import REFERENCE, Call

OF_SERVERS_OR_PORTS = re.compile(r"compute \w+ /(servers|os-volumes_boot).*|network \w+ /ports.*")
# Servers and ports use these, and leave their settings alone.
SHARED = re.compile(r"\w+/(network|subnet|security_group|image|flavor|keypair)(\d+|_[ab])/")
SERVER_OR_PORT = re.compile(r"compute/server\d+/|network/port\d+/")
# These make a server or a port, and so depend on no other one, unless they name something that those may hold.
MAKES = re.compile(r"compute POST /(servers|os-volumes_boot)( .*)?|network POST /ports|compute POST .*/os-interface")
MAY_BE_HELD = re.compile(r"(port|volume|server_group)\d+")


def named(call: Call) -> set[str]:
    return {reference.partition(".")[0] for reference in REFERENCE.findall(str(call.arguments))}


def history_of(call: Call) -> tuple[str, ...]:
    """The lists of actions of the servers that a call names. No other call depends on those."""
    return tuple(f"history/{name}/" for name in sorted(named(call)) if re.fullmatch(r"server\d+", name))


def with_whole_list(call: Call) -> Call:
    """A page names only its marker, but may show any other thing of its service."""
    if "marker" not in call.arguments.get("query", {}):
        return call
    return replace(call, uses=(*call.uses, f"{call.operation.split()[0]}/"))


def narrowed(call: Call) -> Call:
    if not OF_SERVERS_OR_PORTS.fullmatch(call.operation):
        return call

    def part(scope: str, name: str) -> str:
        is_shared = SHARED.fullmatch(scope) and name_of(scope) != call.result
        return f"{scope}{name}/" if is_shared else scope

    # A server does not depend on the tokens of its consoles.
    uses = [part(scope, "settings") for scope in call.uses if not scope.startswith("compute/console")]
    names = named(call)
    is_plain = not any(map(MAY_BE_HELD.fullmatch, names)) and "ip_address" not in str(call.arguments)
    if MAKES.fullmatch(call.operation) and is_plain:
        uses = [scope for scope in uses if not SERVER_OR_PORT.fullmatch(scope) or name_of(scope) in {*names, call.result}]
    if "/os-instance-actions" in call.operation:
        uses += history_of(call)

    return replace(call, uses=tuple(uses), changes=tuple(part(scope, "users") for scope in call.changes))


def without_effect(call: Call) -> Call:
    """Only its own result is left of its changes, and what Nova notes of it."""
    own = [scope for scope in call.changes if name_of(scope) == call.result]
    return replace(call, changes=(*own, *history_of(call)))


def name_of(scope: str) -> str:
    return scope.split("/")[1]
