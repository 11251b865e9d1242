"""A subject's one list of known differences, and the manual's table of them.

The list is a TOML file. Each pattern is a regular expression that must match a whole text:

    [[difference]]
    what = "A request for the bytes 4-2 gets the whole object."    # the table's first column
    reason = "HTTP lets a server ignore an invalid range."         # its second
    operation = "GetObject|HeadObject"
    caller = "owner"                # optional
    traits = ["Range=backwards"]    # optional: each must match a trait of the call
    fact = "outcome"                # the default
    outcome = "2.*"                 # optional: our outcome, where a fact differs
    ours = "200"
    theirs = "416 InvalidRange"     # must match at each oracle that was compared
    is_without_effect = true        # optional, for the cloud: the call changes nothing where it succeeds
"""

import os
import re
import tomllib
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path

from differential.engine.judge import OUTCOME, Difference


@dataclass(frozen=True)
class Known:
    what: str
    reason: str
    operation: str
    ours: str
    theirs: str
    fact: str = OUTCOME
    caller: str = ".*"
    traits: tuple[str, ...] = ()
    outcome: str = ".*"
    is_without_effect: bool = False

    def covers(self, difference: Difference) -> bool:
        call = difference.call
        pairs = [(self.operation, call.operation), (self.fact, difference.fact), (self.caller, call.caller)]
        pairs.append((self.outcome, difference.outcome))
        pairs += [(self.ours, difference.ours), *((self.theirs, value) for value in difference.theirs.values())]
        if not all(re.fullmatch(pattern, text, re.DOTALL) for pattern, text in pairs):
            return False

        return all(any(re.fullmatch(pattern, trait) for trait in call.traits) for pattern in self.traits)


def load(file: Path) -> list[Known]:
    entries = tomllib.loads(file.read_text()).get("difference", [])
    return [Known(**entry | {"traits": tuple(entry.get("traits", ()))}) for entry in entries]


def explain(known: Sequence[Known], difference: Difference) -> Known | None:
    return next((entry for entry in known if entry.covers(difference)), None)


def table(known: Iterable[Known]) -> str:
    """Entries with the same words share a row."""
    rows = dict.fromkeys(f"| {entry.what} | {entry.reason} |\n" for entry in known)
    return "| Difference | Reason |\n|---|---|\n" + "".join(rows)


def check_page(page: Path, known: Iterable[Known]) -> None:
    """The page's table of differences must be that of the list. LOLIGO_RECORD=1 rewrites it."""
    text = page.read_text()
    wanted, tables = re.subn(r"^\| Difference \| Reason \|\n(\|.*\n)+", lambda _: table(known), text, flags=re.MULTILINE)
    assert tables == 1, f"{page} must have one table with the columns Difference and Reason"

    if "LOLIGO_RECORD" in os.environ:
        page.write_text(wanted)
    else:
        assert text == wanted, f"{page} is not made from the list; LOLIGO_RECORD=1 rewrites it"
