#!/usr/bin/env bash
# IPv6 in its three modes, extra DHCP options, port forwarding and bandwidth limits: see network_features.py.
# loligo-only
# limit-seconds: 180
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"

command -v dhclient >/dev/null || die "isc-dhcp-client is not installed"
PYTHONPATH=$(dirname "$0")/..${PYTHONPATH:+:$PYTHONPATH} \
  unshare --net --pid --kill-child --mount-proc /usr/bin/python3 -B "$(dirname "$0")/network_features.py" "$T" ||
  die "$(tail -n 20 "$T"/h*/agent.log)"
