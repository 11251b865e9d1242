"""Sequences with the oracles' answers. A file has a line of JSON for each title, and one for each call."""

import json
from collections.abc import Iterable
from dataclasses import dataclass, fields
from pathlib import Path
from typing import Any

from differential.engine.calls import Answer, Call, Transcript


@dataclass(frozen=True)
class Recording:
    title: str
    calls: list[Call]
    oracles: dict[str, Transcript]


def save(file: Path, recordings: Iterable[Recording]) -> None:
    with file.open("w") as out:
        for recording in recordings:
            print(json.dumps(recording.title), file=out)
            for index, call in enumerate(recording.calls):
                answers = {oracle: _encode_answer(transcript[index]) for oracle, transcript in recording.oracles.items()}
                print(json.dumps([_encode_call(call), answers], separators=(",", ":")), file=out)


def load(file: Path) -> list[Recording]:
    recordings: list[Recording] = []
    for line in map(json.loads, file.read_text().splitlines()):
        if isinstance(line, str):
            recordings.append(Recording(line, [], {}))
            continue

        call, answers = line
        recordings[-1].calls.append(_decode_call(call))
        for oracle, answer in answers.items():
            recordings[-1].oracles.setdefault(oracle, []).append(answer and Answer(*answer))
    return recordings


def _encode_call(call: Call) -> dict[str, Any]:
    default = Call("", "")
    values = {part.name: getattr(call, part.name) for part in fields(call)}
    return {name: value for name, value in values.items() if value != getattr(default, name)}


def _decode_call(values: dict[str, Any]) -> Call:
    tuples: dict[str, Any] = {name: tuple(value) for name, value in values.items() if isinstance(value, list)}
    return Call(**values | tuples)


def _encode_answer(answer: Answer | None) -> list[Any] | None:
    return None if answer is None else [answer.outcome, dict(answer.facts)]
