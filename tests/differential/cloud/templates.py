"""The language of the decks: what an operation sends, with the places where a draw chooses.

In a path, a query or a body, a string may hold these fields:

| Field | Becomes |
|---|---|
| `{volume}`, `{transfer.auth_key}` | the id, or another result, of a thing of that kind |
| `{volume:2}` | a second thing of that kind |
| `{name}` | a name that the sequence has not used |
| `{key}`, `{tag}` | one of two words, so that later calls meet it again |
| `{me}`, `{mine}`, `{theirs}` | the caller's user, the project that it acts for, and the other project |
| `{net}` | the first two numbers of the addresses of the call's subnet, or of a new one |
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any


class One:
    """One of these."""

    def __init__(self, *choices: Any) -> None:
        self.choices = choices


class Maybe(One):
    """A key that is mostly left out."""


class Often(One):
    """A key that is mostly there."""


class Mix:
    """An object with the keys of all parts."""

    def __init__(self, *parts: Any) -> None:
        self.parts = parts


# As a body, the bytes of an image.
FILE = "<file>"
BOOL = One(True, False)
TEXT = One("some text", "", "grüne Wiese")
METADATA = One({"k1": "v1"}, {"k1": "v2", "k2": ""}, {"k2": "v1"})
NAMED = {"name": "{name}", "description": Maybe(TEXT)}
RENAMED = {"name": Often("{name}"), "description": Often(TEXT)}


@dataclass(frozen=True)
class Operation:
    # `POST /volumes/{volume}/action`, and after a further blank what sets it apart from others of that route.
    line: str
    body: Any = None
    query: Any = None
    # The microversion, if it is not the service's usual one.
    version: Any = None
    # What others call it in `then`. One that makes a kind is also called by that kind.
    # Of one that is called `about`, only the status is compared.
    label: str = ""
    # The kind of thing that it makes, or finds in a list. The thing is known by its id, or else by its name.
    makes: str = ""
    is_known_by_name: bool = False
    # `owner`, `admin` or `other`: who usually calls it.
    by: str = "owner"
    weight: float = 1
    # What people do next with the same things: labels, each perhaps after `other:` or `admin:`.
    then: str = ""
    # The same, for what must follow at once.
    at_once: str = ""
    # The kind of the thing that passes to the caller's project.
    takes: str = ""
    headers: Mapping[str, str] = field(default_factory=dict)
    service: str = ""

    @property
    def method(self) -> str:
        return self.line.split()[0]

    @property
    def path(self) -> str:
        return self.line.split()[1]

    @property
    def title(self) -> str:
        return f"{self.service} {self.line}"


def reads(*paths: str, **options: Any) -> list[Operation]:
    return [Operation(f"GET {path}", **{"weight": 0.6} | options) for path in paths]


def action(path: str, name: str, arguments: Any = None, **options: Any) -> Operation:
    return Operation(f"POST {path}/action {name}", {name: arguments}, **{"label": name} | options)


def resource(
    collection: str, kind: str, key: str, new: Any, change: Any, query: Any = None, update: str = "PUT", **options: Any
) -> list[Operation]:
    """Creates, lists, shows, changes and deletes. Only the creation has `then`, `at_once` and `weight`."""
    shared = {name: value for name, value in options.items() if name not in ("then", "at_once", "weight", "is_known_by_name")}
    item = f"{collection}/{{{kind}}}"

    def wrapped(fields: Any) -> Any:
        return {key: fields} if key else fields

    operations = [
        Operation(f"POST {collection}", wrapped(new), makes=kind, **options),
        Operation(f"GET {collection}", query=query, label=f"list_{kind}", **shared),
        Operation(f"GET {item}", label=f"show_{kind}", weight=0.7, **shared),
        Operation(f"DELETE {item}", label=f"delete_{kind}", weight=0.6, **shared),
    ]
    if change is not None:
        operations.append(Operation(f"{update} {item}", wrapped(change), label=f"update_{kind}", **shared))
    return operations


def metadata(path: str, **options: Any) -> list[Operation]:
    options = {"weight": 0.5} | options
    item = f"{path}/metadata/{{key}}"
    label = f"meta {item}".replace(" ", "_")
    return [
        Operation(f"GET {path}/metadata", **options),
        Operation(f"POST {path}/metadata", {"metadata": METADATA}, **options),
        Operation(f"PUT {path}/metadata", {"metadata": METADATA}, **options),
        Operation(f"PUT {item}", {"meta": {"{key}": "v3"}}, at_once=f"get_{label}", then=f"drop_{label}", **options),
        Operation(f"GET {item}", label=f"get_{label}", **options),
        Operation(f"DELETE {item}", label=f"drop_{label}", **options),
    ]
