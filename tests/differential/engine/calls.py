"""Symbolic calls, and answers in a form that can be compared."""

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

REFERENCE = re.compile(r"@\{([^{}]+)\}")
# As in JSON and XML, and as in HTTP.
TIME = re.compile(
    r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?(Z|\+00:?00)?|[A-Z][a-z]{2}, \d\d [A-Z][a-z]{2} \d{4} \d\d:\d\d:\d\d GMT"
)
# Overlaps every scope.
WORLD = ""


def ref(name: str) -> str:
    """Stands in an argument for the value that each side has under that name."""
    return f"@{{{name}}}"


@dataclass(frozen=True)
class Call:
    """A step of a sequence. It depends on earlier answers only through `ref`.

    A scope names a part of the state, and covers each scope that it is a prefix of. Once a change has succeeded at
    only one of two sides, calls that use its scopes are no longer compared between them.
    """

    operation: str
    caller: str
    # Any JSON.
    arguments: Mapping[str, Any] = field(default_factory=dict)
    # The name of what it makes. The result `id` of its answer is then `ref("NAME.id")`.
    result: str = ""
    # Labels for what is special about it, by which a known difference stays narrow.
    traits: tuple[str, ...] = ()
    uses: tuple[str, ...] = (WORLD,)
    changes: tuple[str, ...] = ()
    # Its success leaves nothing of the former state of `changes`, so two sides are in step there again.
    overwrites: bool = False


@dataclass(frozen=True)
class Answer:
    # The status, and the error's code if the protocol has one: `404 NoSuchKey`.
    outcome: str
    # Headers, and the leaves of the body by their paths.
    facts: Mapping[str, str] = field(default_factory=dict)
    # What later calls may refer to. A transcript does not keep it.
    results: Mapping[str, str] = field(default_factory=dict)

    @property
    def is_success(self) -> bool:
        return self.outcome.startswith("2")


# One side's answers to a sequence. `None` stands for a call that the side lacks.
Transcript = list[Answer | None]


def flatten(value: Any, path: str = "") -> Iterator[tuple[str, str]]:
    """The leaves of JSON as facts, such as `/servers[0]/name`."""
    if isinstance(value, dict) and value:
        for key, inner in value.items():
            yield from flatten(inner, f"{path}/{key}")
    elif isinstance(value, list) and value:
        for index, inner in enumerate(value):
            yield from flatten(inner, f"{path}[{index}]")
    else:
        yield path, str(value)


class Names:
    """The values that one side has given to the names of a sequence."""

    # A shorter value would also be found by chance, so only a whole fact is taken for it.
    SHORTEST_INSIDE = 8

    def __init__(self, given: Mapping[str, str], absent: Callable[[str], str]) -> None:
        self.values: dict[str, str] = {}
        self.references: dict[str, str] = {}
        self.absent = absent
        for name, value in given.items():
            self.bind(name, value)

    def bind(self, name: str, value: str) -> None:
        """A value with several names is shown by its first."""
        self.values[name] = value
        if value:
            self.references.setdefault(value, ref(name))

    def value(self, name: str) -> str:
        return self.values[name] if name in self.values else self.absent(name)

    def resolve(self, argument: Any) -> Any:
        """Puts values in the place of all references."""
        if isinstance(argument, str):
            return REFERENCE.sub(lambda found: self.value(found[1]), argument)
        if isinstance(argument, Mapping):
            return {self.resolve(key): self.resolve(inner) for key, inner in argument.items()}
        if isinstance(argument, list | tuple):
            return [self.resolve(inner) for inner in argument]
        return argument

    def symbolic(self, text: str) -> str:
        """Puts references in the place of all values that have a name."""
        if text in self.references:
            return self.references[text]

        if len(text) > self.SHORTEST_INSIDE:
            inside = [value for value in self.references if len(value) >= self.SHORTEST_INSIDE and value in text]
            for value in sorted(inside, key=len, reverse=True):
                text = text.replace(value, self.references[value])
        return text
