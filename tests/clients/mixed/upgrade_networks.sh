#!/usr/bin/env bash
# A release's cloud and agents are upgraded, rolled back, upgraded and finalized under their guests' traffic.
# Connections go on, and security groups hold at every moment: see support/guest_traffic.py.
# loligo-only
# limit-seconds: 600
# needs-release: 0.3..
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"

PYTHONPATH=$HERE/../cloud:$HERE/..${PYTHONPATH:+:$PYTHONPATH} unshare --net --pid --kill-child --mount-proc \
  /usr/bin/python3 -B "$HERE/support/guest_traffic.py" "$T" || die "$(tail -n 20 "$T"/h*/agent.log)"
