"""What a call changes in other services than its own, such as the ports and volumes of a server.

A sequence has no names for those things, so only lists and usages show them. They get one scope in each service,
which overlaps those reads and no named thing.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace

from differential.cloud import scopes
from differential.engine.calls import Call

BOOT = r"POST /(servers|os-volumes_boot)( .*)?"
ACTION = r"POST /servers/\{server\}/action "
# These give a server its host, or take that away, and with it the bindings of its ports and volumes.
PLACING = (
    rf"{BOOT}|DELETE /servers/\{{server\}}"
    rf"|{ACTION}(forceDelete|restore|shelve|shelveOffload|unshelve|resize|revertResize|evacuate)"
)

CHANGES_PORTS = re.compile(rf"compute ({PLACING})")
CHANGES_VOLUMES = re.compile(rf"compute ({PLACING}|{ACTION}(rebuild|createImage))")
CHANGES_IMAGES = re.compile(rf"compute (DELETE /servers/\{{server\}}|{ACTION}(forceDelete|shelve|unshelve|createBackup))")
# A server shows the addresses and groups of its ports, and its volumes.
CHANGES_SERVERS = re.compile(
    r"network (PUT|DELETE) /(ports|networks|security-groups)/\{\w+\}|network (POST|PUT|DELETE) /floatingips(/\{\w+\})?"
    r"|volume (DELETE /attachments/.*|POST /volumes/\{volume\}/action os-(force_)?(detach|delete))"
)
ENDS_TRANSFER = re.compile(r"volume (DELETE|POST) /(volume-transfers|os-volume-transfer)/\{\w+\}(/accept)?")


def with_side_effects(calls: Sequence[Call]) -> list[Call]:
    # The servers that have volumes of their own, and the images that list snapshots of those.
    on_volumes: set[str] = set()
    shelved: set[str] = set()

    widened = []
    for call in calls:
        named = scopes.named(call)
        has_own_volumes = "block_device_mapping" in str(call.arguments) or not named.isdisjoint(on_volumes)
        if has_own_volumes and call.result.startswith(("server", "image")):
            on_volumes.add(call.result)
        if call.operation.endswith(" shelve"):
            shelved |= named

        services = changed_services(call, has_own_volumes, is_shelved=not named.isdisjoint(shelved))
        changes = (
            *call.changes,
            *found_messages(call),
            *(f"{service}/unnamed/" for service in services),
            *offered_volumes(call),
            *imported_backups(call),
        )
        widened.append(replace(call, changes=changes))
    return widened


def offered_volumes(call: Call) -> list[str]:
    """The end of a transfer changes its volume, which the call does not name."""
    if not ENDS_TRANSFER.fullmatch(call.operation):
        return []
    return [scope for scope in call.uses if scope.startswith("volume/volume")]


def found_messages(call: Call) -> list[str]:
    """This list names its only message. If it could not be compared, the sides may mean different ones."""
    return [f"volume/{call.result}/"] if call.operation == "volume GET /messages only" else []


def imported_backups(call: Call) -> list[str]:
    """The import of a record brings back its backup, which the call does not name."""
    if call.operation != "volume POST /backups/import_record":
        return []
    return [scope for scope in call.uses if re.fullmatch(r"volume/backup\d+/", scope)]


def changed_services(call: Call, has_own_volumes: bool, is_shelved: bool) -> Iterator[str]:
    def uses(prefix: str) -> bool:
        return any(scope.startswith(prefix) for scope in call.uses)

    if CHANGES_PORTS.fullmatch(call.operation) and "networks=none" not in call.traits:
        yield "network"
    if CHANGES_VOLUMES.fullmatch(call.operation) and (has_own_volumes or uses("volume/")):
        yield "volume"
    # A shelved server is kept in an image, and a backup replaces older ones.
    if CHANGES_IMAGES.fullmatch(call.operation) and (is_shelved or call.operation.endswith("createBackup")):
        yield "image"
    if CHANGES_SERVERS.fullmatch(call.operation) and uses("compute/server"):
        yield "compute"
