"""Judges a sequence, and gives each difference the traits by which an entry of the list names its cause.

| Trait | Tells |
|---|---|
| `ours=TEXT`, `zed=TEXT` | the message of the side that has refused the call |
| `after=OPERATION` | an earlier success that has changed something which the call uses |
| `history=OPERATION;OPERATION;` | all of those, in their order |
| `earlier=TRAIT` | a trait of one of those |
| `foreign=none` | we refuse the call, or neither it nor the fact names a thing of another project |

Some calls are answered alike, but leave different states. An entry with `fact = "later state"` names such a call by its
outcomes and traits. What the call changes is then no longer compared, as if only one side had accepted it.

Other calls succeed at only one side, but change nothing there. Their entries say `is_without_effect`, and later calls
are still compared.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace

from differential.cloud import owners, scopes
from differential.cloud.dependencies import with_dependencies
from differential.cloud.facts import ERROR
from differential.cloud.side_effects import with_side_effects
from differential.engine.calls import WORLD, Answer, Call, Transcript
from differential.engine.campaign import Campaign
from differential.engine.judge import ABSENT, OUTCOME, Difference, Verdict, judge, overlap
from differential.engine.known import Known, explain
from differential.engine.recorded import Recording

ORACLE = "zed"
LATER_STATE = "later state"
OVER_QUOTA = re.compile(r"quota|limit ?exceeded|maximum number", re.IGNORECASE)


class CloudCampaign(Campaign):
    def verdict(self, recording: Recording, ours: Transcript) -> Verdict:
        theirs = recording.oracles[ORACLE]
        calls = scoped(recording)
        calls = [with_errors(call, *answers) for call, *answers in zip(calls, ours, theirs, strict=True)]

        unseen = unseen_differences(self.known, calls, ours, theirs)
        judged = list(calls)
        for difference in [*one_sided(calls, ours, theirs), *unseen.values()]:
            entry = explain(self.known, difference)
            if entry and entry.is_without_effect:
                judged[difference.index] = scopes.without_effect(calls[difference.index])

        verdict = judge(judged, without_errors(ours), {ORACLE: without_errors(theirs)}, parting=unseen.keys())
        verdict.differences = [with_history(difference, calls, theirs) for difference in verdict.differences]
        verdict.differences += [unseen[index] for index in verdict.compared if index in unseen]
        return verdict


def scoped(recording: Recording) -> list[Call]:
    calls = with_dependencies(with_side_effects(recording.calls), recording.oracles[ORACLE])
    return [scopes.with_whole_list(scopes.narrowed(call)) for call in calls]


def one_sided(calls: Sequence[Call], ours: Transcript, theirs: Transcript) -> Iterator[Difference]:
    for index, (call, our_answer, their_answer) in enumerate(zip(calls, ours, theirs, strict=True)):
        if our_answer and their_answer and our_answer.is_success != their_answer.is_success:
            difference = Difference(index, call, OUTCOME, our_answer.outcome, {ORACLE: their_answer.outcome}, our_answer.outcome)
            yield with_history(difference, calls, theirs)


def unseen_differences(
    known: Sequence[Known], calls: Sequence[Call], ours: Transcript, theirs: Transcript
) -> dict[int, Difference]:
    """By their places: the calls of which the list says that they leave different states."""
    entries = [entry for entry in known if entry.fact == LATER_STATE]
    found = {}
    for index, (call, our_answer, their_answer) in enumerate(zip(calls, ours, theirs, strict=True)):
        if our_answer and their_answer and any(re.fullmatch(entry.operation, call.operation) for entry in entries):
            difference = Difference(index, call, LATER_STATE, our_answer.outcome, {ORACLE: their_answer.outcome})
            difference = with_history(difference, calls, theirs)
            if explain(entries, difference):
                found[index] = difference
    return found


def may_show(recording: Recording, entry: Known) -> bool:
    """Whether a call and Zed's answer fit the entry. Only a replay tells whether our answer does, too."""
    theirs = recording.oracles[ORACLE]
    calls = scoped(recording)
    traits = tuple(trait for trait in entry.traits if "ours=" not in trait)
    zeds_half = replace(entry, ours=".*", outcome=".*", traits=traits)

    for index, (call, answer) in enumerate(zip(calls, theirs, strict=True)):
        if answer is None or not re.fullmatch(entry.operation, call.operation):
            continue

        call = with_history(Difference(index, with_errors(call, None, answer), "", "", {}), calls, theirs).call
        # The name of a fact that Zed lacks is known only from our answer.
        if replace(zeds_half, fact="").covers(Difference(index, call, "", "", {ORACLE: ABSENT})) and entry.fact != OUTCOME:
            return True
        facts = {OUTCOME: answer.outcome, LATER_STATE: answer.outcome, **answer.facts}
        if any(zeds_half.covers(Difference(index, call, fact, "", {ORACLE: value})) for fact, value in facts.items()):
            return True
    return False


def without_errors(transcript: Transcript) -> Transcript:
    return [Answer(answer.outcome) if answer and not answer.is_success else answer for answer in transcript]


def with_errors(call: Call, ours: Answer | None, theirs: Answer | None) -> Call:
    answers = {"ours": ours, ORACLE: theirs}
    errors = [f"{side}={answer.facts.get(ERROR)}" for side, answer in answers.items() if answer and not answer.is_success]
    # A quota counts all things, also those that only one side has.
    uses = (WORLD,) if any(map(OVER_QUOTA.search, errors)) else call.uses
    return replace(call, traits=(*call.traits, *errors), uses=uses)


def with_history(difference: Difference, calls: Sequence[Call], theirs: Transcript) -> Difference:
    call = difference.call
    earlier = [before for before, answer in zip(calls[: difference.index], theirs, strict=False) if answer and answer.is_success]
    earlier = [before for before in earlier if overlap(call.uses, before.changes)]
    history = [before.operation for before in earlier]
    traits = [*sorted({f"after={operation}" for operation in history}), f"history={''.join(f'{step};' for step in history)}"]
    traits += sorted({f"earlier={trait}" for before in earlier for trait in before.traits})
    traits.append("foreign=some" if owners.is_foreign(difference, calls, theirs) else "foreign=none")
    return replace(difference, call=replace(call, traits=(*call.traits, *traits)))
