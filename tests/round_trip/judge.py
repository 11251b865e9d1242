"""Compares what was seen before a backup with what is seen after its restore.

It knows no field of a server, a port or a volume. It only knows which facts describe a record's own life, and which
repeat another fact under another name.
"""

import json
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from subprocess import CompletedProcess
from typing import Any

from harness.cloud import Json
from round_trip.observe import Part, Sight

# These differ between any two records, or between any two moments.
OWN = re.compile(
    r"id|links|(created|updated|attached)(_at)?|OS-SRV-USG:.*|revision_number|attachment_id|bdm_uuid"
    r"|status|port_state|progress|fault|OS-EXT-STS:.*|hostId|host_status|binding:(host_id|vif_type|vif_details)"
    r"|OS-EXT-SRV-ATTR:(host|hypervisor_hostname|instance_name|reservation_id)"
    # Of what a host is told.
    r"|number|wish|power|start|started|hard|is_suspended|ec2_id|reservation|tap|source|bytes"
)
# The server's summaries of its parts, and a volume's of its servers. Those are compared themselves.
SUMMARIES = re.compile(
    r"server/(addresses|security_groups|os-extended-volumes:volumes_attached|OS-EXT-SRV-ATTR:root_device_name)"
    r"|host/guest/(floating_ip|security_groups)|volume/attachments|host/image"
    # It joins the port's `hostname` with its network's domain, which is no part of a server.
    r"|port/dns_assignment/fqdn"
)
# The fact that a fact follows, if that has another name.
FOLLOWS = {
    "dns_assignment": ["dns_name", "fixed_ips"],
    "addresses": ["fixed_ips"],
    "mac": ["mac_address"],
    "mac_addr": ["mac_address"],
    "allowed_address_pairs": ["mac_address"],
    "project": ["tenant_id"],
    "tenant_id": ["project_id"],
    "user": ["user_id"],
    "zone": ["availability_zone"],
    "vcpus": ["flavor"],
    "memory_mib": ["flavor"],
    "read_only": ["readonly"],
    "target": ["device"],
    "key": ["key_name"],
    "admin_pass": ["admin_password"],
    "password": ["posted_password"],
}

# The word by which the result of a bucket's restore names a difference, and what may then differ.
OF_BUCKETS = {
    "lifecycle rules": re.compile("GetBucketLifecycle.*|.*/x-amz-expiration"),
    "notifications": re.compile("GetBucketNotification.*"),
    "temporary URLs": re.compile(".*/x-container-meta-temp-url-key.*"),
    # It decides on each request.
    "policy": re.compile(".*"),
}

ABSENT = object()


@dataclass
class Result:
    """What a restore says of itself."""

    is_whole: bool
    left_out: list[str]
    notes: list[str]
    # The new server or volume.
    item: str = ""

    @classmethod
    def of_command(cls, ended: CompletedProcess[bytes]) -> "Result":
        """Of one that had `--json`."""
        assert ended.stdout, ended.stderr.decode()
        return cls.of_document(ended, json.loads(ended.stdout))

    @classmethod
    def of_document(cls, ended: CompletedProcess[bytes], document: Json) -> "Result":
        left_out = [f"{entry['item']}: {entry['reason']}" for entry in document["not_restored"]]
        assert left_out or ended.returncode == 0, ended.stderr.decode()

        item = document["restored"][-1].get("id", "") if document["restored"] else ""
        return cls(ended.returncode == 0, left_out, document.get("notes", []), item)

    def about(self, part: Part) -> str:
        return "\n".join(text for text in self.left_out + self.notes if any(label in text for label in part.labels))


def differences(before: Any, after: Any, path: tuple[str, ...] = ()) -> Iterator[tuple[tuple[str, ...], Any, Any]]:
    if (path and OWN.fullmatch(path[-1])) or SUMMARIES.fullmatch("/".join(path)):
        return

    if isinstance(before, dict) and isinstance(after, dict):
        for key in sorted(before.keys() | after.keys()):
            yield from differences(before.get(key, ABSENT), after.get(key, ABSENT), (*path, key))
    elif isinstance(before, list) and isinstance(after, list) and len(before) == len(after):
        for old, new in zip(before, after, strict=True):
            yield from differences(old, new, path)
    elif before != after:
        yield path, before, after


def is_named(path: tuple[str, ...], said: str) -> bool:
    # The first key says where the fact was seen.
    keys = path[1:] or path
    words = [*keys, *(word for key in keys for word in FOLLOWS.get(key, []))]
    return any(re.search(rf"(?<!\w){re.escape(word)}(?!\w)", said) for word in words)


def compare_content(before: Json, after: Json, said: str) -> Iterator[str]:
    """A disk may have grown, and then has zeros at its end. A volume is rounded up to a whole GiB."""
    if after["blocks"] != before["blocks"]:
        yield "its content differs"
    if after["size"] < before["size"] or (after["size"] >= before["size"] + (1 << 30) and not re.search("size|flavor", said)):
        yield f"its size was {before['size']}, and is {after['size']}"


def compare(before: Part, after: Part, ids: dict[str, str], result: Result, said_of_server: str) -> Iterator[str]:
    """`ids` has the former id of each new one."""
    text = json.dumps(after.facts)
    for new, old in ids.items():
        text = text.replace(new, old)
    facts = json.loads(text)
    said = result.about(before)

    if "content" in before.facts:
        yield from compare_content(before.facts["content"], facts["content"], said + said_of_server)

    is_turned_into_volume = "volume" in facts and "volume" not in before.facts
    if is_turned_into_volume and "host" in facts:
        facts["host"]["serial"] = None
        if "is a volume" not in said:
            yield "it has become a volume"

    # A server without a host, and a volume without a server, show less.
    for view in sorted(before.facts.keys() & facts.keys() - {"content"}):
        for path, old, new in differences(before.facts[view], facts[view], (view,)):
            if not is_named(path, said):
                yield f"{'/'.join(path)} was {'absent' if old is ABSENT else old}, and is {'absent' if new is ABSENT else new}"


def pair_in_place(kind: str, before: list[Part], after: list[Part], result: Result) -> Iterator[tuple[Part, Part] | str]:
    present = {part.id: part for part in after}
    former = {part.id for part in before}
    for part in before:
        if part.id in present:
            yield part, present[part.id]
        elif not result.about(part):
            yield f"the {kind} {part.id} is gone"

    yield from (f"the {kind} {part.id} is new" for part in after if part.id not in former and not result.about(part))
    is_in_order = [part.id for part in after if part.id in former] == [part.id for part in before if part.id in present]
    if not is_in_order and not any(f"order of the server's {kind}" in text for text in result.notes + result.left_out):
        yield f"the order of the {kind}s differs"


def pair_by_order(kind: str, before: list[Part], after: list[Part], result: Result) -> Iterator[tuple[Part, Part] | str]:
    def is_left_out(part: Part) -> bool:
        return any(
            re.match(rf"(?i)the (port )?{label}( is not restored)?:", text) for text in result.left_out for label in part.labels
        )

    before = [part for part in before if not is_left_out(part)]
    if len(before) != len(after):
        yield f"there were {len(before)} {kind}s, and there are {len(after)}"
    else:
        yield from zip(before, after, strict=True)


def judge(before: Sight, after: Sight, result: Result, is_in_place: bool) -> list[str]:
    """The differences that the result does not name."""
    pair = pair_in_place if is_in_place else pair_by_order
    found = [*pair("card", before.cards, after.cards, result), *pair("disk", before.disks, after.disks, result)]
    pairs = [entry for entry in found if not isinstance(entry, str)]
    unnamed = [entry for entry in found if isinstance(entry, str)]

    said_of_server = ""
    if before.server and after.server:
        pairs.append((before.server, after.server))
        said_of_server = result.about(before.server)

    ids = {new.id: old.id for old, new in pairs}
    for old, new in pairs:
        unnamed += [f"{old.labels[0]}: {text}" for text in compare(old, new, ids, result, said_of_server)]
    return unnamed


def judge_others(before: Json, after: Json) -> list[str]:
    """A restore changes no other record."""
    changed = [(record, differences(shown, after.get(record))) for record, shown in before.items()]
    return [f"the restore has changed {'/'.join(path)} of {record}" for record, found in changed for path, _, _ in found]


def judge_status(result: Result, obstacles: Sequence[str] = ()) -> list[str]:
    """A restore may leave out only what has an obstacle, and then must fail."""
    needless = [text for text in result.left_out if not any(name in text for name in obstacles)]
    wrong = [f"it has left out without need: {text}" for text in needless]
    if result.is_whole == bool(result.left_out):
        wrong.append("its status does not say whether it is whole")
    return wrong


def exact_differences(before: Any, after: Any, path: str = "") -> Iterator[tuple[str, str]]:
    """Each with its path. Not even a record's id or times may differ."""
    if isinstance(before, dict) and isinstance(after, dict):
        for key in sorted(before.keys() | after.keys()):
            yield from exact_differences(before.get(key, "absent"), after.get(key, "absent"), f"{path}/{key}")
    elif before != after:
        yield path[1:], f"was {before!r:.1000}, and is {after!r:.1000}"


def judge_exactly(what: str, before: Json, after: Json) -> list[str]:
    return [f"{what}: {path} {change}" for path, change in exact_differences(before, after)]


def judge_bucket(before: Json, after: Json, result: Result) -> list[str]:
    """The differences that the result does not name."""
    said = "\n".join(result.notes + result.left_out)
    named = [pattern for word, pattern in OF_BUCKETS.items() if word in said]
    found = exact_differences(before, after)
    return [f"{path} {change}" for path, change in found if not any(pattern.fullmatch(path) for pattern in named)]


def judge_records(before: Json, after: Json, said: str) -> list[str]:
    """Of a whole cloud. `said` is what its restore has printed."""
    if "snapshots were in no backup" in said:
        before = before | {"/snapshots/detail": {}}
    return [f"{'/'.join(path)} was {old}, and is {new}" for path, old, new in differences(before, after)]
