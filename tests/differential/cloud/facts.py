"""Turns the body of an answer into facts that two clouds can share."""

import ast
import hmac
import json
import re
from base64 import b64encode
from collections.abc import Iterator
from typing import Any

from differential.engine.calls import REFERENCE, TIME, Names

ID = re.compile(r"(req-)?[0-9a-f]{8}-?([0-9a-f]{4}-?){3}[0-9a-f]{12}([0-9a-f]{32})?")
MAC = re.compile(r"fa:16:3e(:[0-9a-f]{2}){3}")
# Decks choose addresses only at the end of a subnet, and for gateways. Stock allocates the others at random.
ALLOCATED = re.compile(r"(10\.\d+)\.(?!15\.2(0[012]|10|54)$|0\.[01]$)\d+\.\d+|(fd00:\d+):[0-9a-f:]*:(?!1$)[0-9a-f]+")
CHOSEN = re.compile(r"10\.\d+\.15\.2(?:0[012]|10|54)\b")
HOST_NAME = re.compile(r"^host-[0-9a-f-]+")
ADDRESS_FIELDS = re.compile(r".*/(ip_address|addr|ip|fixed_ip|(floating|fixed|internal)_ip_address)")

# Fields whose values are random, or tell of the installation. Only their presence is compared.
OPAQUE = re.compile(
    r"adminPass|auth_key|secret|access|audit_ids|private_key|hostId|OS-EXT-SRV-ATTR:(instance_name|reservation_id)"
    r"|revision_number|(\w+_)?generation|updated(_at)?|provider:segmentation_id|connection_info|backup_url|backup_service"
    r"|catalog|output|url|service_uuid|binding:vif_(type|details)|cpu_info|hypervisor_(type|version)|host_ip|uptime|events"
    r"|hours|total_\w+_usage|total_hours|reservation_id|expires_at|blob|direct_url|binding:host_id|port_state"
)
# Stock has no agents, which would bring these up.
AGENTS_STATUS = re.compile(r"/(ports?|floatingips?|trunks?)(/port_details)?/status")
SHARED_NAMES = (None, "", "default")
# Marks a number that is an id, so that equal numbers elsewhere are not taken for it.
NUMBER = "~"
# The only fact of a refusal. It is not compared, but tells one reason from another.
ERROR = "error"
CONSOLE_TOKEN = re.compile(r"token(?:=|%3D)([\w.-]+)")
SIGNED = b"GET\nexample.org\n/\nSignatureMethod=HmacSHA256&SignatureVersion=2"


def mask(fact: str, value: str) -> str:
    value = MAC.sub("<mac>", ID.sub("<id>", TIME.sub("<time>", value)))
    value = HOST_NAME.sub("host-<address>", value)
    if ADDRESS_FIELDS.fullmatch(fact) and (found := ALLOCATED.fullmatch(value)):
        return f"{found[1] or found[2]}.<allocated>"
    return value


def of_body(body: Any, names: Names, is_ordered: bool) -> dict[str, str]:
    """Items of lists are known by their names, so that a missing one does not shift the others."""

    envelope = f"/{min(body, default='')}" if isinstance(body, dict) else ""

    def leaves(value: Any, path: str, key: str) -> Iterator[tuple[str, str]]:
        is_of_agents = AGENTS_STATUS.fullmatch(path) or AGENTS_STATUS.fullmatch(envelope + path)
        if OPAQUE.fullmatch(key) or is_of_agents or (key == "id" and isinstance(value, int)):
            yield path, "<opaque>"
        elif key == "block_device_mapping" and isinstance(value, str):
            yield from leaves(parse_mappings(value), path, key)
        elif key.endswith("links"):
            yield path, links(value)
        elif isinstance(value, dict) and value:
            for inner_key, inner in value.items():
                yield from leaves(inner, f"{path}/{ID.sub('<id>', names.symbolic(inner_key))}", inner_key)
        elif isinstance(value, list) and any(isinstance(item, dict) for item in value):
            yield from items(value, path)
        elif isinstance(value, list):
            yield path, str(sorted(mask(path, names.symbolic(str(item))) for item in value))
        else:
            # The text "1" is not the number.
            is_ambiguous = isinstance(value, str) and re.fullmatch(r"-?[\d]+|True|False|None", value)
            yield path, json.dumps(value) if is_ambiguous else mask(path, names.symbolic(str(value)))

    def items(values: list[Any], path: str) -> Iterator[tuple[str, str]]:
        is_page = is_ordered and isinstance(body, dict) and any(values is outermost for outermost in body.values())
        if is_page:
            # Random ids decide among equal names.
            values = [{"name": item["name"]} if item.get("name", "?") in SHARED_NAMES else item for item in values]

        keyed = [(name_of(item), sorted(leaves(item, "", ""))) for item in values]
        if not is_page:
            keyed.sort()

        yield path, " ".join(name or "?" for name, _ in keyed)
        unnamed = 0
        for name, fields in keyed:
            unnamed += not name
            place = f"{path}/{name}" if name else f"{path}[{unnamed - 1}]"
            yield from ((place + field, value) for field, value in fields)

    def name_of(item: Any) -> str:
        name = names.symbolic(str(item.get("id", ""))) if isinstance(item, dict) else ""
        return name if REFERENCE.fullmatch(name) else ""

    return {} if body is None else dict(leaves(body, "", ""))


def parse_mappings(text: str) -> Any:
    """A copy of an image's properties at stock can have them as Python prints them."""
    try:
        return json.loads(text)
    except json.JSONDecodeError:
        return ast.literal_eval(text)


def error_text(body: Any) -> str:
    """Each service has an envelope of its own, and Glance's is a page of HTML."""
    while isinstance(body, dict | list) and body:
        named = [body[key] for key in ("message", "detail") if key in body] if isinstance(body, dict) else body
        body = named[0] if named else next(iter(body.values()))

    text = body.decode(errors="replace") if isinstance(body, bytes) else str(body)
    return " ".join(re.sub(r"<[^>]*>", " ", text).split())[:300]


def links(value: Any) -> str:
    """Which links there are. Their hosts and prefixes differ."""
    if isinstance(value, dict):
        return " ".join(sorted(relation for relation, target in value.items() if target))
    return " ".join(sorted(str(link.get("rel")) for link in value or []))


def results(body: Any) -> dict[str, str]:
    """What later calls may name of the resource in a body, or of the only one in a list."""
    if not isinstance(body, dict):
        return {}

    inner = [value for key, value in body.items() if not key.endswith("links")]
    made = body if "id" in body else inner[0] if inner else {}
    if isinstance(made, list):
        made = made[0] if len(made) == 1 else {}
    if not isinstance(made, dict):
        made = body

    ids = [made[key] for key in ("image_id", "id", "access", "port_id", "volume_id", "request_id") if made.get(key)]
    # An image's id comes first only where it is what the call has made.
    made_id = made.get("id") if "server" in body or "volume" in body else ids[0] if ids else None
    found = {key: made[key] for key in ("auth_key", "secret", "backup_url", "backup_service") if made.get(key)}
    if made_id is not None:
        found["id"] = f"{NUMBER}{made_id}" if isinstance(made_id, int) else made_id
    if "access" in made:
        found |= signatures(made["secret"])
    if token := CONSOLE_TOKEN.search(made.get("url") or ""):
        found["id"] = token[1]
    return found


def signatures(secret: str) -> dict[str, str]:
    """Of the one request that the decks show with an EC2 key: as S3 signs it, and as EC2 does."""
    digests = {"s3_signature": "sha1", "ec2_signature": "sha256"}
    return {name: b64encode(hmac.digest(secret.encode(), SIGNED, digest)).decode() for name, digest in digests.items()}
