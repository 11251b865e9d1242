"""A program under comparison, and how it plays a sequence."""

import contextlib
import hashlib
import uuid
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import replace

from differential.engine.calls import TIME, Answer, Call, Names, Transcript

# Chance does not spoil so many plays in a row.
PLAYS_MAX = 4


class SpoiltByChance(Exception):
    """A side has chosen at random a value that the sequence needs for itself. The sequence is played again."""


class Side(ABC):
    """A subject implements this for loligo and for each oracle."""

    @abstractmethod
    def begin(self) -> Mapping[str, str]:
        """Makes a world that no earlier sequence has touched, and names its ids, such as those of its projects."""

    @abstractmethod
    def send(self, call: Call, names: Names) -> Answer | None:
        """Sends a call whose references are resolved. Gives `None` if the program lacks the call."""

    @abstractmethod
    def end(self) -> None:
        """Removes what the sequence has left, as far as later ones need that."""

    def absent(self, name: str) -> str:
        """The value of a name whose call has failed or was shrunk away: a well-formed id of nothing."""
        return str(uuid.UUID(bytes=hashlib.sha256(name.encode()).digest()[:16], version=4))

    def mask(self, fact: str, value: str) -> str:
        """Hides what cannot be equal on two sides, after the named values are mapped."""
        return TIME.sub("<time>", value)


def play(side: Side, calls: Sequence[Call]) -> Transcript:
    for _ in range(PLAYS_MAX - 1):
        with contextlib.suppress(SpoiltByChance):
            return play_once(side, calls)
    return play_once(side, calls)


def play_once(side: Side, calls: Sequence[Call]) -> Transcript:
    names = Names(side.begin(), side.absent)
    try:
        return [play_call(side, call, names) for call in calls]
    finally:
        side.end()


def play_call(side: Side, call: Call, names: Names) -> Answer | None:
    answer = side.send(replace(call, arguments=names.resolve(call.arguments)), names)
    if answer is None:
        return None

    if call.result:
        for part, value in answer.results.items():
            names.bind(f"{call.result}.{part}", value)

    facts = {names.symbolic(fact): side.mask(fact, names.symbolic(value)) for fact, value in answer.facts.items()}
    return Answer(answer.outcome, facts)
