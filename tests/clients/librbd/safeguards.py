"""Runs the named cases of `safeguard_cases`, or all. Each gets a pool, and a client with either library."""

import sys
import traceback
from concurrent.futures import ThreadPoolExecutor

from safeguard_cases import locks, maps, removal, snapshots
from safeguard_cases.harness import Scene, cases_of

CASES = cases_of(locks, maps, removal, snapshots)
CASES_AT_ONCE = 3


def passes(name):
    case = CASES[name]
    with Scene(name) as scene:
        try:
            stock = scene.client("stock")
            case(scene.client("ours"), stock, scene)
        except Exception:
            sys.stdout.write(f"FAILED {name}: {case.__doc__}\n{traceback.format_exc()}{scene.last_log_lines()}")
            return False

    sys.stdout.write(f"ok {name}\n")
    return True


def main():
    names = sys.argv[1:] or list(CASES)
    if unknown := set(names) - CASES.keys():
        sys.exit(f"no such cases: {sorted(unknown)}")

    with ThreadPoolExecutor(CASES_AT_ONCE) as workers:
        results = list(workers.map(passes, names))
    print(f"{sum(results)} of {len(results)} cases passed")
    sys.exit(not all(results))


if __name__ == "__main__":
    main()
