"""Mutations of valid requests to the API of backups. A round's number is its seed."""

import json
import random
from typing import Any
from urllib.parse import quote

from harness.backups import API
from harness.cloud import Login

Query = list[tuple[str, str]]

TEXTS = ["", " ", ".", "..", "/", "0", "-1", "1001", "9" * 40, "true", "null", "vda", "%", "\0", "\r\n", "é" * 300, "\u202e"]
VALUES = [*TEXTS, None, True, 0, 1e308, [], {}, [[[]]], "\ud800", "x" * 5000]
ESCAPES = ["%", "%f", "%ff", "%00", "%2f", "%2e%2e", "+", "&", "=", "?", ";"]
KEYS = ["all_projects", "item_id", "limit", "marker", "device", "path", "project_id", ""]
FIELDS = ["backup_id", "mode", "disk", "name", "stopped", "project_id"]


def valid_requests(ids: dict[str, str]) -> list[tuple[str, list[str], Query, dict[str, Any] | None]]:
    """Each is a method, the parts of a path, a query and a body."""
    files = ["backups", ids["backup"], "file-systems"]
    place = [("device", "vda1"), ("path", "/")]
    return [
        ("GET", ["items"], [], None),
        ("GET", ["backups"], [("item_id", ids["server"]), ("limit", "1")], None),
        ("GET", ["backups"], [("marker", ids["backup"])], None),
        ("GET", ["backups", ids["backup"]], [], None),
        ("GET", [*files, "entries"], place, None),
        ("GET", [*files, "content"], place, None),
        ("GET", ["restores"], [], None),
        ("GET", ["restores", ids["restore"]], [], None),
        ("POST", ["restores"], [], {"backup_id": ids["backup"], "mode": "in_place", "disk": "vdb"}),
        ("POST", ["restores"], [], {"backup_id": ids["backup"], "mode": "new", "name": "copy"}),
        ("POST", ["restores"], [], {"backup_id": ids["backup"], "mode": "new", "disk": "missing"}),
    ]


def target(parts: list[str], query: Query) -> str:
    return f"{API}/{'/'.join(parts)}?" + "&".join(f"{key}={value}" for key, value in query)


def mutated_request(rng: random.Random, ids: dict[str, str]) -> tuple[str, str, bytes | None]:
    method, parts, query, fields = rng.choice(valid_requests(ids))

    def text() -> str:
        known = rng.choice(list(ids.values()))
        return rng.choice([quote(rng.choice(TEXTS), safe=""), rng.choice(ESCAPES), known, known[:8], known.upper()])

    if fields:
        if rng.random() < 0.7:
            fields[rng.choice(FIELDS)] = rng.choice(VALUES)
        body = json.dumps(fields).encode()
        return method, f"{API}/restores", body[: rng.randrange(len(body))] if rng.random() < 0.2 else body

    match rng.randrange(6):
        case 0:
            method = rng.choice(["PUT", "POST", "DELETE", "PATCH", "HEAD"])
        case 1:
            parts[rng.randrange(len(parts))] = text()
        case 2:
            parts[-1] += text()
        case 3 if query:
            query.append((query.pop(rng.randrange(len(query)))[0], text()))
        case _:
            query.append((rng.choice(KEYS), text()))
    return method, target(parts, query), None


def fuzz(ids: dict[str, str], member: Login, reader: Login, stranger: Login, rounds: int) -> None:
    """`ids` are those of a backup, server, volume and restore in the project of the member and the reader."""
    # Few mutations leave a request valid, so this shows that they begin with ones that work.
    for method, parts, query, _ in valid_requests(ids):
        if method == "GET" and "file-systems" not in parts:
            reader.ok(method, target(parts, query))

    statuses = set()
    for seed in range(rounds):
        method, path, body = mutated_request(random.Random(seed), ids)

        # The member must begin no restore and start no appliance.
        is_harmless = b'"disk": "missing"' in body if body else "file-systems" not in path
        for user in [reader, stranger, member] if is_harmless else [reader, stranger]:
            status, shown = user.ask(method, path, body)
            statuses.add(status)
            failure = f"seed {seed}: {method} {path} {body}: {status} {shown}"
            assert status == 200 or 400 <= status < 500, failure
            assert status != 200 or (method == "GET" and "file-systems" not in path), failure

            if user is stranger:
                # A refusal may repeat what was sent.
                secrets = [id for id in ids.values() if status == 200 or id not in f"{path} {body}"]
                assert not any(id in str(shown) for id in secrets), failure

    assert statuses >= {400, 403, 404}, statuses
