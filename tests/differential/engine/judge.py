"""Compares our transcript with those of the oracles.

Our outcome must be that of an oracle. Each fact must then have the value that one such oracle gives it, where being
absent counts as a value. So a difference is proved only if each oracle that has the call is still in step with us.

Rights are judged more strictly: if one oracle denies a call, our answer must be a denial too.
"""

import re
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from differential.engine.calls import REFERENCE, Answer, Call, Transcript

OUTCOME = "outcome"
ABSENT = "<absent>"

# Whether a fact that no oracle sends may be in our answer.
IsHarmlessExtra = Callable[[Call, str], bool]
# Whether an answer refuses a call for lack of a right.
IsDenial = Callable[[Call, Answer], bool]


@dataclass(frozen=True)
class Difference:
    # The call's place in its sequence.
    index: int
    call: Call
    # `OUTCOME`, or the name of a fact.
    fact: str
    ours: str
    # By oracle. For a fact, only those that have our outcome.
    theirs: Mapping[str, str]
    # Ours, also where a fact differs.
    outcome: str = ""

    @property
    def signature(self) -> str:
        """The same for each sequence that shows this difference, and while it is shrunk."""
        if self.fact == OUTCOME:
            return f"{self.call.operation}: {self.ours} for {' or '.join(sorted(set(self.theirs.values())))}"

        fact = REFERENCE.sub("@", re.sub(r"\[\d+\]", "[]", self.fact))
        if self.ours == ABSENT:
            return f"{self.call.operation}: {fact} is missing"
        if set(self.theirs.values()) == {ABSENT}:
            return f"{self.call.operation}: {fact} is extra"
        return f"{self.call.operation}: {fact} differs"

    def __str__(self) -> str:
        return f"call {self.index}, {self.call}\n  {self.fact} is {self.ours!r:.300}, and at stock {dict(self.theirs)!r:.600}"


@dataclass
class Verdict:
    differences: list[Difference] = field(default_factory=list)
    # The places of the calls that at least one oracle could judge.
    compared: list[int] = field(default_factory=list)
    # What differs from all oracles, while one of them was out of step.
    unproved: list[Difference] = field(default_factory=list)


def judge(
    calls: Sequence[Call],
    ours: Transcript,
    oracles: Mapping[str, Transcript],
    is_harmless_extra: IsHarmlessExtra | None = None,
    is_denial: IsDenial | None = None,
    parting: Collection[int] = (),
) -> Verdict:
    """`parting` has the places of calls that are known to leave another state, whatever they answer."""
    verdict = Verdict()
    # The scopes in which each oracle's state is no longer ours.
    parted: dict[str, set[str]] = {oracle: set() for oracle in oracles}

    for index, (call, answer) in enumerate(zip(calls, ours, strict=True)):
        assert answer is not None, f"loligo must be sent every call: {call}"

        answers = {oracle: theirs for oracle, transcript in oracles.items() if (theirs := transcript[index])}
        witnesses = {}
        is_conclusive = True
        for oracle, transcript in oracles.items():
            theirs = transcript[index]
            is_in_step = not overlap(call.uses, parted[oracle])
            if theirs is not None and is_in_step:
                witnesses[oracle] = theirs
            elif theirs is not None:
                is_conclusive = False

            has_changed = theirs is not None and theirs.is_success
            if has_changed != answer.is_success or (has_changed and not is_in_step) or index in parting:
                parted[oracle].update(call.changes)
            elif has_changed and call.overwrites:
                parted[oracle] = {scope for scope in parted[oracle] if not scope.startswith(call.changes)}

        if not witnesses:
            continue

        if is_denial and not is_denial(call, answer):
            if denials := {oracle: theirs for oracle, theirs in witnesses.items() if is_denial(call, theirs)}:
                witnesses = denials
                is_conclusive = True

        differences = list(_compare(index, call, answer, witnesses, is_harmless_extra))
        if is_conclusive or not differences:
            verdict.compared.append(index)
            verdict.differences += differences
        else:
            verdict.unproved += _compare(index, call, answer, answers, is_harmless_extra)

    return verdict


def overlap(scopes: Sequence[str], others: Collection[str]) -> bool:
    return any(scope.startswith(other) or other.startswith(scope) for scope in scopes for other in others)


def _compare(
    index: int, call: Call, ours: Answer, witnesses: Mapping[str, Answer], is_harmless_extra: IsHarmlessExtra | None
) -> Iterator[Difference]:
    alike = {oracle: answer for oracle, answer in witnesses.items() if answer.outcome == ours.outcome}
    if not alike:
        outcomes = {oracle: answer.outcome for oracle, answer in witnesses.items()}
        yield Difference(index, call, OUTCOME, ours.outcome, outcomes, ours.outcome)
        return

    for fact in sorted(set(ours.facts).union(*(answer.facts for answer in alike.values()))):
        value = ours.facts.get(fact, ABSENT)
        theirs = {oracle: answer.facts.get(fact, ABSENT) for oracle, answer in alike.items()}
        if value in theirs.values():
            continue

        is_extra = set(theirs.values()) == {ABSENT}
        if not (is_extra and is_harmless_extra and is_harmless_extra(call, fact)):
            yield Difference(index, call, fact, value, theirs, ours.outcome)
