#!/usr/bin/env bash
# Three members on machines of their own, with one address: see members.py.
# loligo-only
# runs-alone
# limit-seconds: 180
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"

# Its mounts, namespaces and processes end with it.
mkdir -p /run/netns
PYTHONPATH=$(dirname "$0")/..${PYTHONPATH:+:$PYTHONPATH} PATIENCE=$PATIENCE \
  unshare --net --mount --pid --fork --kill-child --mount-proc \
  /usr/bin/python3 -B "$(dirname "$0")/members.py" "$T" || { tail -n 12 "$T"/*/*.log; exit 1; }
