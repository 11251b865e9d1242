#!/usr/bin/env bash
# Networks on three hosts, and while they change: see networks.py.
# loligo-only
# limit-seconds: 120
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"

command -v keepalived >/dev/null || die "keepalived is not installed"
# Its mounts, namespaces and processes end with it.
mkdir -p /run/netns
PATIENCE=$PATIENCE unshare --net --mount --pid --fork --kill-child --mount-proc \
  /usr/bin/python3 -B "$(dirname "$0")/networks.py" "$T" || { tail -n 5 "$T"/*.log; exit 1; }
