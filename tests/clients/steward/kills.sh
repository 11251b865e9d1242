#!/usr/bin/env bash
# kill -9 at each step of a backup and of a pruning harms no earlier backup, as restic judges it.
# loligo-only
# needs-debian: restic
# limit-seconds: 900
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/steward/lib.sh
. "$(dirname "$0")/lib.sh"

/usr/bin/python3 "$HERE/kills.py"
say ok
