#!/usr/bin/env bash
# Seeded hostile requests to the network API: whatever it accepts, a real agent's nft loads.
# loligo-only
# limit-seconds: 600
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"

unshare --net --pid --kill-child --mount-proc /usr/bin/python3 -B "$(dirname "$0")/random_networks.py" "$T" ||
  die "$(tail -n 20 "$T"/h*/agent.log)"
