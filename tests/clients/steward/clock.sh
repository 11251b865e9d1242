#!/usr/bin/env bash
# A schedule across failovers, jumps of the clock and the start of summer time: no run twice, and none lost unsaid.
# loligo-only
# needs-debian: faketime tzdata
# limit-seconds: 400
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/steward/lib.sh
. "$(dirname "$0")/lib.sh"

own_cluster --osds 1
/usr/bin/python3 "$HERE/clock.py"
say ok
