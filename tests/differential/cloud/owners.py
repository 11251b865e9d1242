"""Tells whether our answer reaches into another project, so that an entry of the list can rule that out."""

import re
from collections.abc import Sequence

from differential.cloud import scopes, world
from differential.engine.calls import REFERENCE, Call, Transcript
from differential.engine.judge import Difference

ACCEPTS_TRANSFER = re.compile(r"volume POST .*transfers?/\{\w+\}/accept")


def project_of(caller: str) -> str:
    return world.USERS[caller][1] if caller in world.USERS else "admin"


def owners(calls: Sequence[Call], theirs: Transcript) -> dict[str, str]:
    """By name: the project that has each thing after these calls."""
    # To name another project or its user, as one who shares an image does, takes nothing from it.
    found = {name: project for kind, name, project, _ in world.THINGS if kind not in world.MAY_BE_NAMED}
    for call, answer in zip(calls, theirs, strict=False):
        if call.result:
            found[call.result] = project_of(call.caller)
        if answer and answer.is_success and ACCEPTS_TRANSFER.fullmatch(call.operation):
            volumes = [scopes.name_of(scope) for scope in call.uses if scope.startswith("volume/volume")]
            found |= dict.fromkeys(volumes, project_of(call.caller))
    return found


def is_foreign(difference: Difference, calls: Sequence[Call], theirs: Transcript) -> bool:
    """Whether we accept a user's call that names another project's thing, or show such a thing in the fact."""
    own = project_of(difference.call.caller)
    if own == "admin" or not difference.outcome.startswith("2"):
        return False

    shown = {reference.partition(".")[0] for reference in REFERENCE.findall(difference.fact + difference.ours)}
    projects = owners(calls[: difference.index], theirs)
    return any(projects.get(name, own) not in (own, "admin") for name in scopes.named(difference.call) | shown)
