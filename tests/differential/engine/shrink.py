"""Finds few and plain calls that still show a difference."""

from collections.abc import Callable, Iterable, Sequence

from differential.engine.calls import Call

# Gives forms of a call with one argument less.
Simpler = Callable[[Call], Iterable[Call]]


def shrink(calls: Sequence[Call], still_differs: Callable[[list[Call]], bool], simpler: Simpler | None = None) -> list[Call]:
    """The last call shows the difference, and stays."""
    # Calls that only read are most of a sequence, and seldom needed. The first may set the scene.
    kept = [call for index, call in enumerate(calls) if call.changes or call.result or index in (0, len(calls) - 1)]
    if len(kept) == len(calls) or not still_differs(kept):
        kept = list(calls)

    kept = _drop_calls(kept, still_differs)
    if simpler is None:
        return kept

    for index in range(len(kept)):
        while plainer := next(filter(still_differs, _variants(kept, index, simpler)), None):
            kept = plainer
    return _drop_calls(kept, still_differs)


def _variants(calls: list[Call], index: int, simpler: Simpler) -> Iterable[list[Call]]:
    return ([*calls[:index], call, *calls[index + 1 :]] for call in simpler(calls[index]))


def _drop_calls(calls: list[Call], still_differs: Callable[[list[Call]], bool]) -> list[Call]:
    """Leaves out ever shorter runs. It goes backwards, because later calls need earlier ones."""
    length = len(calls) - 1
    while length > 0:
        end = len(calls) - 1
        while end > 0:
            start = max(end - length, 0)
            fewer = calls[:start] + calls[end:]
            if still_differs(fewer):
                calls = fewer
            end = start

        length = min(length // 2, len(calls) - 1)
    return calls
