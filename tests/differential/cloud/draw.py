"""Draws a sequence while an oracle answers it, so that later calls know which things exist.

A draw stays with the things that it has just used, and follows the operations' `then`. That is how it comes to
change a thing while another needs it, and to use that other one afterwards.
"""

import functools
import random
import re
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from differential.cloud import world
from differential.cloud.decks import ALIASES, OPERATIONS, PROXY_VERSION, Theme, theme_of
from differential.cloud.templates import Maybe, Mix, Often, One, Operation
from differential.engine.calls import Answer, Call, ref

FIELD = re.compile(r"\{(\w+)(:2)?(?:\.(\w+))?\}")
CHANGING_GET = re.compile("associate|auto-allocated-topology")
WORDS = {"key": ["k1", "k2"], "tag": ["red", "blue"]}
# The services whose things Nova's proxies and Placement list.
HOME = {
    **dict.fromkeys(["os-volumes", "os-snapshots"], "volume"),
    **dict.fromkeys(["os-security-groups", "os-floating-ips", "os-networks", "os-tenant-networks"], "network"),
    **dict.fromkeys(["resource_providers", "usages"], "compute"),
    "images": "image",
}
OTHER = {"a": "b", "b": "a"}


class Lacking(Exception):
    """No thing of a kind could be made."""


@dataclass(eq=False)
class Thing:
    kind: str
    name: str
    # `a`, `b`, or `admin`.
    project: str
    is_known_by_name: bool = False
    # A part of the world that no call may change.
    is_fixed: bool = False
    exists: bool = True
    # The things that it was made of, or has been used with.
    links: list["Thing"] = field(default_factory=list)
    # The second number of its addresses.
    net: int = 0

    @property
    def scope(self) -> str:
        return scope(self.kind, self.name)


@dataclass
class Draft:
    """One call, while its fields are filled."""

    operation: Operation
    focus: Sequence[Thing]
    name: str
    project: str = ""
    things: dict[str, Thing] = field(default_factory=dict)
    words: dict[str, str] = field(default_factory=dict)
    caller: str = ""
    net: int = 0


class Draw:
    def __init__(self, seed: int, send: Callable[[Call], Answer]) -> None:
        self.random = random.Random(seed)
        self.theme: Theme = theme_of(seed)
        self.send = send
        self.things = [Thing(kind, name, project, is_fixed=is_fixed) for kind, name, project, is_fixed in world.THINGS]
        self.recent: list[Thing] = []
        self.agenda: list[tuple[str, list[Thing], Draft]] = []
        self.tries: Counter[str] = Counter()
        self.sent = 0
        self.names = 0
        self.depth = 0

        named = {thing.name: thing for thing in self.things}
        for net, project in enumerate(OTHER, start=1):
            network, subnet = named[f"network_{project}"], named[f"subnet_{project}"]
            network.net = subnet.net = net
            link([network, subnet])

    def run(self) -> None:
        while self.sent < self.theme.length:
            if self.agenda and self.random.random() < 0.6:
                # Mostly the newest plan.
                back = min(int(self.random.expovariate(0.6)), len(self.agenda) - 1)
                self.follow(*self.agenda.pop(-1 - back))
            else:
                self.attempt(self.choose(self.theme.deck))

        self.read_state()
        self.try_without_rights()

    def choose(self, operations: Sequence[Operation]) -> Operation:
        weights = [operation.weight / 3 ** self.tries[operation.title] for operation in operations]
        return self.random.choices(operations, weights)[0]

    def follow(self, step: str, focus: Sequence[Thing], before: Draft) -> None:
        relation, _, label = step.rpartition(":")
        if focus and not any(thing.exists for thing in focus):
            return

        # Of several operations, rather one that is about the things at hand.
        operations = called(label)
        near = {thing.kind for thing in focus} | {other.kind for thing in focus for other in thing.links}
        fitting = [operation for operation in operations if near >= {kind for kind, *_ in FIELD.findall(operation.path)} & KINDS]
        self.attempt(self.choose(fitting or operations), focus, relation, before.words, "" if focus else before.project)

    def read_state(self) -> None:
        for kind in dict.fromkeys(thing.kind for thing in self.things if not thing.is_fixed):
            for operation in called(f"state_{kind}"):
                if operation.service in self.theme.services:
                    self.attempt(operation, relation="admin")

    def try_without_rights(self) -> None:
        """These come last, because Zed lets a reader change things, after which the states would differ."""
        changes = [operation for operation in self.theme.deck if operation.method != "GET" and operation.by != "admin"]
        [revoke] = called("leave")
        self.attempt(revoke, relation="admin")
        for relation in "leaver", "leaver", "reader", "reader":
            self.attempt(self.random.choice(changes), relation=relation)

    def attempt(self, operation: Operation, focus: Sequence[Thing] = (), relation: str = "", words=None, project: str = ""):
        """Sends one call, perhaps after others that make what it needs. Gives the thing that it has made."""
        self.tries[operation.title] += 1
        self.names += 1
        draft = Draft(operation, focus, f"{operation.makes or 'name'}{self.names}", project, words=dict(words or {}))
        try:
            call = self.compose(draft, relation)
        except Lacking:
            return None

        self.sent += 1
        answer = self.send(call)
        return self.note(draft, answer) if answer.is_success else None

    def compose(self, draft: Draft, relation: str) -> Call:
        operation = draft.operation
        # From the right, because a part knows what it belongs to.
        for kind, second, _ in reversed(FIELD.findall(operation.path)):
            if kind in KINDS and kind not in world.VALUES:
                self.thing(draft, kind, second, is_subject=True)

        subjects = list(draft.things.values())
        relation = self.choose_caller(draft, subjects, relation)
        parts = {"path": operation.path, "query": operation.query, "body": operation.body, "version": operation.version}
        arguments = {part: value for part, template in parts.items() if (value := self.fill(draft, template)) is not None}
        if operation.headers:
            arguments["headers"] = self.fill(draft, dict(operation.headers))

        used = list(draft.things.values())
        traits = [f"by={relation}", *describe(arguments)]
        result = draft.name if operation.makes else ""
        if operation.label == "about":
            traits.append("about")
        return Call(operation.title, draft.caller, arguments, result, tuple(traits), *self.scopes(draft, used))

    def choose_caller(self, draft: Draft, subjects: Sequence[Thing], relation: str) -> str:
        operation = draft.operation
        if not relation:
            usual = {"owner": [16, 1.5, 2], "other": [2, 16, 2], "admin": [1.5, 0.5, 18]}[operation.by]
            reader = 3 if operation.method == "GET" else 0
            relation = self.random.choices(["owner", "other", "admin", "reader"], [*usual, reader])[0]
            # The administrator's project is no part of what lists are asked for.
            if relation == "admin" and operation.makes and operation.by != "admin":
                relation = "owner"

        near = [*subjects[-1:], *draft.focus, *self.recent[:1]]
        owner = draft.project or next((thing.project for thing in near if thing.project in OTHER), "a")
        draft.project = OTHER[owner] if relation == "other" else owner
        draft.caller = {"admin": "admin", "leaver": "leaver", "reader": f"reader_{owner}"}.get(
            relation, f"member_{draft.project}"
        )
        return relation

    def scopes(self, draft: Draft, used: Sequence[Thing]) -> tuple[tuple[str, ...], tuple[str, ...]]:
        operation = draft.operation
        changeable = [thing for thing in used if not thing.is_fixed]
        own = {thing.scope for thing in changeable} | ({scope(operation.makes, draft.name)} if operation.makes else set())
        # Quotas, tags of namespaces and other state that is no thing.
        own = own or {f"{operation.service}/{operation.path.split('/')[1]}/"}
        uses = own | {other.scope for thing in changeable for other in thing.links}

        is_list = operation.method == "GET" and not changeable
        if is_list:
            uses |= {f"{HOME.get(operation.path.split('/')[1], operation.service)}/"}

        is_read = operation.method == "GET" and not CHANGING_GET.search(operation.path)
        return tuple(sorted(uses)), () if is_read else tuple(sorted(own))

    def fill(self, draft: Draft, template: Any) -> Any:
        if isinstance(template, One):
            return self.fill(draft, self.random.choice(template.choices))
        if isinstance(template, Mix):
            return {key: value for part in template.parts for key, value in self.fill(draft, part).items()}
        if isinstance(template, dict):
            return {self.fill(draft, key): self.fill(draft, value) for key, value in template.items() if self.is_there(value)}
        if isinstance(template, list):
            return [self.fill(draft, inner) for inner in template]
        if isinstance(template, str):
            return FIELD.sub(lambda found: self.value(draft, *found.groups("")), template)
        return template

    def is_there(self, value: Any) -> bool:
        return self.random.random() < {Maybe: 0.22, Often: 0.7}.get(type(value), 1)

    def value(self, draft: Draft, word: str, second: str, part: str) -> str:
        if word in WORDS:
            return draft.words.setdefault(word, self.random.choice(WORDS[word]))
        if word == "net":
            known = [thing.net for thing in draft.things.values() if thing.net]
            draft.net = draft.net or (known[0] if known and draft.operation.makes != "subnet" else 10 + self.names % 240)
            return f"10.{draft.net}"

        plain = {"name": draft.name, "me": ref(f"{draft.caller}.id"), "mine": ref(f"{draft.project}.id")}
        plain |= {"theirs": ref(f"{OTHER[draft.project]}.id")} | {name: ref(name) for name in world.VALUES}
        if word in plain:
            return plain[word]

        thing = self.thing(draft, word, second)
        return thing.name if part == "name" or thing.is_known_by_name else ref(f"{thing.name}.{part or 'id'}")

    def thing(self, draft: Draft, kind: str, second: str, is_subject: bool = False) -> Thing:
        assert kind in KINDS, f"{draft.operation.title} names the unknown kind {kind}"
        if kind + second not in draft.things:
            may_be_fixed = not is_subject or draft.operation.method == "GET" or kind in world.MAY_BE_NAMED
            may_be_fixed &= not (is_subject and draft.operation.path.endswith(f"{{{kind}}}") and is_destructive(draft.operation))
            all_of_kind = [t for t in self.things if t.kind == kind and t not in draft.things.values()]
            draft.things[kind + second] = self.pick(draft, kind, [t for t in all_of_kind if may_be_fixed or not t.is_fixed])
        return draft.things[kind + second]

    def pick(self, draft: Draft, kind: str, candidates: list[Thing]) -> Thing:
        chance = self.random.random()
        chosen = list(draft.things.values())
        focused = [thing for thing in draft.focus if thing in candidates and (thing.exists or chance > 0.75)]
        linked = [thing for near in [*chosen, *draft.focus] for thing in near.links if thing in candidates and thing.exists]
        if focused and not chosen:
            return focused[0]
        if (focused or linked) and (chance < 0.93 or not draft.caller):
            return (linked if chosen and linked and not draft.caller else focused or linked)[0]

        # Now and then one that is gone, or that of another project.
        if chance > 0.97 and candidates:
            return self.random.choice(candidates)
        usable = [thing for thing in candidates if thing.exists and (not draft.project or thing.project != OTHER[draft.project])]
        recent = [thing for thing in self.recent if thing in usable]
        if usable:
            return recent[0] if recent and self.random.random() < 0.5 else self.random.choice(usable)
        return self.make(draft, kind)

    def make(self, draft: Draft, kind: str) -> Thing:
        """By the kind's first operation, which is its plainest."""
        if self.depth > 3 or not called(kind):
            raise Lacking

        operation = called(kind)[0]
        self.depth += 1
        focus = [*draft.things.values(), *draft.focus]
        made = self.attempt(operation, focus, "admin" if operation.by == "admin" else "owner", project=draft.project)
        self.depth -= 1
        if made is None:
            raise Lacking
        return made

    def note(self, draft: Draft, answer: Answer) -> Thing | None:
        """Learns from a call that has succeeded, and plans what follows."""
        operation = draft.operation
        used = list(draft.things.values())
        made = None
        if operation.makes and (operation.is_known_by_name or answer.results):
            project = "admin" if draft.caller == "admin" else draft.project
            net = draft.net or next((thing.net for thing in used if thing.net), 0)
            made = Thing(operation.makes, draft.name, project, operation.is_known_by_name, net=net)
            self.things.append(made)
            used.insert(0, made)

        if operation.method != "GET" or made:
            link(used)
        if operation.label.startswith("delete_") and (deleted := draft.things.get(operation.label.removeprefix("delete_"))):
            deleted.exists = False
        if operation.takes:
            used[0].exists = False
            for thing in used[0].links:
                if thing.kind == operation.takes:
                    thing.project = draft.project
                    used.insert(0, thing)

        focus = [thing for thing in used if not thing.is_fixed or thing.kind in world.MAY_BE_NAMED]
        self.recent = [*focus, *self.recent][:12]
        steps = operation.then.split()
        for step in self.random.sample(steps, min(len(steps), 3)):
            self.agenda.append((step, focus, draft))
        self.agenda = self.agenda[-12:]

        for step in operation.at_once.split():
            self.follow(step if ":" in step else f"{'admin' if draft.caller == 'admin' else 'owner'}:{step}", focus, draft)
        return made


def scope(kind: str, name: str) -> str:
    return f"{called(kind)[0].service}/{name}/"


def is_destructive(operation: Operation) -> bool:
    return operation.label.startswith(("delete_", "update_"))


def link(things: Sequence[Thing]) -> None:
    for thing in things:
        if not thing.is_fixed:
            thing.links = [*(other for other in things if other is not thing), *(o for o in thing.links if o not in things)]


@functools.cache
def called(label: str) -> list[Operation]:
    """A kind means the operations that have no other label. The proxies only come up in their own theme."""
    if label in ALIASES:
        return [operation for alias in ALIASES[label].split() for operation in called(alias)]

    found = [operation for operation in OPERATIONS if label == (operation.label or operation.makes)]
    found = found or [operation for operation in OPERATIONS if label == operation.makes]
    return [operation for operation in found if operation.version != PROXY_VERSION] or found


def describe(arguments: dict[str, Any]) -> Iterable[str]:
    """The traits of a call: its microversion, and each parameter and field with its value."""
    if "version" in arguments:
        yield f"version={arguments['version']}"

    def leaves(key: str, value: Any) -> Iterable[str]:
        if isinstance(value, dict) and value:
            for inner_key, inner in value.items():
                yield from leaves(inner_key, inner)
        elif isinstance(value, list) and value:
            for inner in value:
                yield from leaves(key, inner)
        elif key:
            yield f"{key}={value}"

    yield from leaves("", arguments.get("query"))
    yield from leaves("", arguments.get("body"))


def simpler(call: Call) -> Iterable[Call]:
    """The call without one parameter, or without one field of its resource."""
    query = call.arguments.get("query", {})
    for key in query:
        yield replace(call, arguments={**call.arguments, "query": without(query, key)})

    body = call.arguments.get("body")
    if isinstance(body, dict) and len(body) == 1 and isinstance(fields := next(iter(body.values())), dict):
        for key in fields:
            yield replace(call, arguments={**call.arguments, "body": {next(iter(body)): without(fields, key)}})


def without(fields: dict[str, Any], key: str) -> dict[str, Any]:
    return {other: value for other, value in fields.items() if other != key}


KINDS = {operation.makes for operation in OPERATIONS if operation.makes} | {kind for kind, *_ in world.THINGS}
