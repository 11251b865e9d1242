#!/usr/bin/env bash
# Real agents' filters: connection tracking, names, tunnels, ports and routers that fail, and rules that vanish.
# With LOLIGO_LONG=1 it also floods a port.
# loligo-only
# runs-alone
# limit-seconds: 180
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"

unshare --net --pid --kill-child --mount-proc /usr/bin/python3 -B "$(dirname "$0")/filters.py" "$T" ||
  die "$(tail -n 20 "$T"/h*/agent.log)"
