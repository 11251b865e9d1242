"""Waiting for a state. No test promises a time: the limit only ends a wait that would never end."""

import time
from collections.abc import Callable
from typing import TypeVar

LIMIT_SECONDS = 300

T = TypeVar("T")


def wait_for(what: str, look: Callable[[], T], wanted: T) -> None:
    """Asks until `look` answers `wanted`. A failure shows the last answer."""
    _poll(what, look, lambda seen: seen == wanted)


def wait_until(what: str, look: Callable[[], T]) -> T:
    """Asks until `look` answers something true, and returns that."""
    return _poll(what, look, bool)


def _poll(what: str, look: Callable[[], T], is_done: Callable[[T], bool]) -> T:
    began = time.monotonic()
    while not is_done(seen := look()):
        waited = time.monotonic() - began
        if waited > LIMIT_SECONDS:
            raise TimeoutError(f"waited in vain for {what}; the last answer was {seen!r:.2000}")

        # Most looks start a program, so a long wait asks less often.
        time.sleep(min(0.02 + waited / 5, 1.0))

    return seen
