#!/usr/bin/env bash
# A new member's servers in Chromium: the first network, network cards, snapshots with rollback, and a load balancer.
# loligo-only
# needs-browser
# limit-seconds: 900
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/cloud/api/lib.sh
. "$HERE/../cloud/api/lib.sh"

fake_cloud_up <<<$'[identity]\npassword_hash_rounds = 4'
LOLIGO=$LOLIGO "$BROWSER_PYTHON" -B "$HERE/servers.py" "$D" "$T"
say ok
