"""Two builds of librbd share images, as writers and operators in turn, while their processes are killed and frozen.

Several families of images are worked on at once, each in rounds. After a round both libraries read what it has
touched, and a model says what each block may hold. A snapshot keeps the checksum of its first reading.
"""

import argparse
import asyncio
import sys
import time
from collections import Counter
from pathlib import Path
from random import Random

from support.client import Side
from support.family import FEATURE_SETS, Family
from support.model import Violation
from support.operations import OPERATIONS, possible
from support.round import IO_WEIGHTS, Round
from support.sabotage import check_oracle

FAMILIES_AT_ONCE = 4
ROUNDS_PER_FAMILY = 60
ROUNDS_PER_FULL_CHECK = 15
# Over all families. It keeps the clients and the cluster at about 0.4 of a core.
ROUNDS_PER_SECOND = 1.5
REQUIRED = [*IO_WEIGHTS, *OPERATIONS, "writer killed", "operator killed", "writer frozen", "operator frozen"]
REQUIRED_TOTALS = ["snapshots read", "clones read", "object maps checked", "fast-diffs checked"]


class Run:
    def __init__(self, args):
        first, second = args.libraries
        self.sides = [Side(first, first), Side(second if second != first else f"{second}2", second)]
        self.pool = args.pool
        self.logs = args.logs
        self.start = time.monotonic()
        self.deadline = self.start + args.minutes * 60
        self.pacer = asyncio.Lock()

        # Both are keyed by an action's name and its side.
        self.coverage = Counter()
        self.durations = {}
        self.totals = Counter()
        self.failures = []

    def other_side(self, side):
        return self.sides[1 - self.sides.index(side)]

    def is_over(self):
        return time.monotonic() >= self.deadline

    def say(self, text):
        print(f"-- {time.monotonic() - self.start:.0f} s: {text}")


async def play_round(run, family):
    side = family.random.choice(run.sides)
    choices = [(image, *choice) for image in family.images for choice in possible(family, image, side)]
    # What has seldom succeeded is drawn more often.
    weights = [(1 + run.coverage[operation.__name__, side]) ** -2 for _, operation, *_ in choices]
    image, operation, *args = family.random.choices(choices, weights)[0]

    round = Round(family, image, operation.__name__, side)
    family.trace(f"round: {round.operation} of {image.name} (features {image.features}) by {round.operator.name}")
    await operation(round, *args)
    await round.finish()

    run.totals["rounds"] += 1
    if round.was_repeated:
        run.totals["operations repeated"] += 1
    else:
        run.coverage[round.operation, side] += 1


async def play_family(run, family):
    await family.create_image(family.random.choice(FEATURE_SETS))
    for number in range(1, ROUNDS_PER_FAMILY + 1):
        async with run.pacer:
            await asyncio.sleep(1 / ROUNDS_PER_SECOND)

        await play_round(run, family)
        if run.is_over():
            break
        if number % ROUNDS_PER_FULL_CHECK == 0:
            await family.check_all()
    await family.check_all()


async def play_families(run, random):
    """A violation ends only its family, so that one run shows all that it can find."""
    while not run.is_over():
        async with Family(run, random) as family:
            try:
                await play_family(run, family)
            except* Violation as violations:
                report_violation(run, family, violations)


def report_violation(run, family, error):
    while isinstance(error, ExceptionGroup):
        error = error.exceptions[0]
    run.failures.append(str(error))
    run.say(f"{family.group}: {error}")

    trace = family.log.read_text().splitlines()
    earlier_rounds = [line for line in trace[:-100] if " round: " in line or " gets SIG" in line]
    print(*earlier_rounds, *trace[-100:], sep="\n")
    for client in family.clients:
        for line in client.log.read_text(errors="replace").splitlines()[-5:]:
            print(f"{client.name}: {line}")


def report_coverage(run):
    print(f"{'':24}", *(f"{side.name:>7}" for side in run.sides))
    for action in REQUIRED:
        print(f"{action:24}", *(f"{run.coverage[action, side]:7}" for side in run.sides))
        run.failures += [f"never with {side.name}: {action}" for side in run.sides if not run.coverage[action, side]]

    run.failures += [f"no {total}" for total in REQUIRED_TOTALS if not run.totals[total]]
    run.say(", ".join(f"{name}: {count}" for name, count in sorted(run.totals.items())))


async def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--pool", required=True)
    parser.add_argument("--logs", type=Path, required=True)
    parser.add_argument("--minutes", type=float, required=True)
    parser.add_argument("--seed", required=True)
    parser.add_argument("--libraries", nargs=2, choices=["stock", "ours"], required=True)
    args = parser.parse_args()

    run = Run(args)
    run.say("the checks notice planted damage")
    async with Family(run, Random(args.seed)) as family:
        await check_oracle(family)
    run.totals.clear()

    run.say(f"{' beside '.join(args.libraries)} for {args.minutes:g} minutes, SEED={args.seed}")
    await asyncio.gather(*(play_families(run, Random(f"{args.seed}/{lane}")) for lane in range(FAMILIES_AT_ONCE)))

    report_coverage(run)
    for failure in run.failures:
        print(f"FAILED: {failure}")
    return 1 if run.failures else 0


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
