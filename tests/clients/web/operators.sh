#!/usr/bin/env bash
# The operator's pages in Chromium: users, quotas and hosts; from a server to its OSDs, and from a killed OSD back.
# loligo-only
# needs-browser
# limit-seconds: 400
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/cloud/api/lib.sh
. "$HERE/../cloud/api/lib.sh"

trap fake_cloud_down EXIT
"$LOLIGO" up --dir "$D" --osds 4 --osd-size 256M --cloud --fake-hypervisor --hosts 2 >"$T/up"
"$BROWSER_PYTHON" -B "$HERE/operators.py" "$D" "$T"
say ok
