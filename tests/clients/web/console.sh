#!/usr/bin/env bash
# The web page with a real guest: its console and its log. See console.py.
# loligo-only
# needs-browser
# needs-libvirt
# limit-seconds: 900
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/cloud/api/lib.sh
. "$HERE/../cloud/api/lib.sh"

trap fake_cloud_down EXIT
unset CEPH_CONF
"$LOLIGO" up --dir "$D" --osds 1 --cloud >/dev/null
PATIENCE=$((4 * PATIENCE)) "$BROWSER_PYTHON" -B "$HERE/console.py" "$D"
say ok
