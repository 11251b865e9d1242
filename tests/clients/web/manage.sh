#!/usr/bin/env bash
# The storage's page in Chromium makes a pool, a file system, an export, a schedule and a target, by its user's caps.
# loligo-only
# needs-browser
# limit-seconds: 200
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/cloud/api/lib.sh
. "$HERE/../cloud/api/lib.sh"

trap fake_cloud_down EXIT
"$LOLIGO" up --dir "$D" --osd-size 256M --fs --steward >"$T/up"
"$BROWSER_PYTHON" -B "$HERE/manage.py" "$D" "$T"
say ok
