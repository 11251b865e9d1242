"""Runs sequences, and keeps what they have reached and found."""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

from differential.engine.calls import Call, Transcript
from differential.engine.judge import Difference, IsDenial, IsHarmlessExtra, Verdict, judge
from differential.engine.known import Known, explain
from differential.engine.recorded import Recording
from differential.engine.shrink import Simpler, shrink
from differential.engine.sides import Side, play


@dataclass(frozen=True)
class Finding:
    recording: Recording
    difference: Difference


@dataclass
class Campaign:
    ours: Side
    known: Sequence[Known]
    # Checking a recording needs none.
    oracles: Mapping[str, Side] = field(default_factory=dict)
    is_harmless_extra: IsHarmlessExtra | None = None
    simpler: Simpler | None = None
    is_denial: IsDenial | None = None

    sent: int = 0
    # By operation: the calls that an oracle has judged, and those of them that succeeded.
    compared: Counter[str] = field(default_factory=Counter)
    succeeded: Counter[str] = field(default_factory=Counter)
    # By signature, and by entry of the list.
    unlisted: dict[str, list[Finding]] = field(default_factory=dict)
    listed: dict[Known, list[Finding]] = field(default_factory=dict)
    # By signature: those that no entry explains, but that an oracle out of step might have shared.
    unproved: Counter[str] = field(default_factory=Counter)

    def record(self, title: str, calls: Sequence[Call]) -> Recording:
        """Asks the oracles."""
        return Recording(title, list(calls), {name: play(side, calls) for name, side in self.oracles.items()})

    def verdict(self, recording: Recording, ours: Transcript) -> Verdict:
        return judge(recording.calls, ours, recording.oracles, self.is_harmless_extra, self.is_denial)

    def check(self, recording: Recording) -> None:
        """Asks loligo, and notes the result."""
        transcript = play(self.ours, recording.calls)
        verdict = self.verdict(recording, transcript)

        self.sent += len(recording.calls)
        for index in verdict.compared:
            operation = recording.calls[index].operation
            answer = transcript[index]
            self.compared[operation] += 1
            self.succeeded[operation] += answer is not None and answer.is_success

        self.unproved.update(found.signature for found in verdict.unproved if not explain(self.known, found))
        for difference in verdict.differences:
            finding = Finding(recording, difference)
            if entry := explain(self.known, difference):
                self.listed.setdefault(entry, []).append(finding)
            else:
                self.unlisted.setdefault(difference.signature, []).append(finding)

    def shrink(self, findings: Sequence[Finding]) -> Recording:
        """A short sequence whose last call shows the difference of the earliest finding."""
        first = min(findings, key=lambda finding: finding.difference.index)
        signature = first.difference.signature
        entry = explain(self.known, first.difference)

        def still_differs(calls: list[Call]) -> bool:
            verdict = self.verdict(self.record(signature, calls), play(self.ours, calls))
            last = [difference for difference in verdict.differences if difference.index == len(calls) - 1]
            return any(found.signature == signature and explain(self.known, found) == entry for found in last)

        calls = first.recording.calls[: first.difference.index + 1]
        return self.record(signature, shrink(calls, still_differs, self.simpler))

    def stale(self) -> list[Known]:
        """The entries that explained nothing. The recorded sequences must leave none."""
        return [entry for entry in self.known if entry not in self.listed]

    def faults(self) -> str:
        """An example of each difference that is not listed. It is empty if there is none."""
        lines = []
        for signature, findings in sorted(self.unlisted.items()):
            first = min(findings, key=lambda finding: finding.difference.index)
            lines.append(f"{signature} ({len(findings)} times)\n  {first.recording.title}, {first.difference}")
        return "\n".join(lines)

    def summary(self, operations: Collection[str]) -> str:
        """`operations` are all that both sides have."""
        missed = sorted(operation for operation in operations if not self.succeeded[operation])
        lines = [
            f"{self.sent} calls were sent, {self.compared.total()} compared, and {self.succeeded.total()} of those succeeded.",
            f"{len(operations) - len(missed)} of {len(operations)} operations were reached with success.",
            f"Never reached: {', '.join(missed) or 'none'}.",
            f"{len(self.listed)} of {len(self.known)} listed differences were seen, and {len(self.unlisted)} unlisted ones.",
        ]
        if self.unproved:
            lines.append(f"{self.unproved.total()} more differences prove nothing, because an oracle was out of step.")
        return "\n".join(lines)
