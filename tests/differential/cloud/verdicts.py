"""Judges a sequence, and gives each difference the traits by which an entry of the list names its cause.

| Trait | Tells |
|---|---|
| `ours=TEXT`, `zed=TEXT` | the message of the side that has refused the call |
| `after=OPERATION` | an earlier success that has changed something which the call uses |
"""

import re
from collections.abc import Sequence
from dataclasses import replace

from differential.cloud.facts import ERROR
from differential.engine.calls import WORLD, Answer, Call, Transcript
from differential.engine.campaign import Campaign
from differential.engine.judge import Difference, Verdict, judge
from differential.engine.recorded import Recording

ORACLE = "zed"
OVER_QUOTA = re.compile(r"quota|limit ?exceeded|maximum number", re.IGNORECASE)


class CloudCampaign(Campaign):
    def verdict(self, recording: Recording, ours: Transcript) -> Verdict:
        theirs = recording.oracles[ORACLE]
        calls = [with_errors(call, *answers) for call, *answers in zip(recording.calls, ours, theirs, strict=True)]

        verdict = judge(calls, without_errors(ours), {ORACLE: without_errors(theirs)})
        verdict.differences = [with_history(difference, calls, theirs) for difference in verdict.differences]
        return verdict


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
    history = {f"after={before.operation}" for before in earlier if any(scope.startswith(call.uses) for scope in before.changes)}
    return replace(difference, call=replace(call, traits=(*call.traits, *sorted(history))))
