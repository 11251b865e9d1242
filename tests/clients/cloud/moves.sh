#!/usr/bin/env bash
# Free volumes move between pools and clusters; images and snapshots are managed and unmanaged: see moves.py.
# loligo-only
# limit-seconds: 400
# needs-openstack
# needs-stock-daemons
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/cloud/lib.sh
. "$HERE/lib.sh"

backends_up --fake-hypervisor --steward
backend add twin --pool volumes >/dev/null 2>&1
PYTHONPATH=$HERE/..:$HERE/support /usr/bin/python3 -B "$HERE/moves.py" "$D" "$STOCK" "$LOLIGO"
say "ok"
