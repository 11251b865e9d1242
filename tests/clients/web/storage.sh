#!/usr/bin/env bash
# The web page of a cluster without a cloud, in Chromium: logins and caps, a killed OSD, silent monitors, TLS.
# loligo-only
# needs-browser
# limit-seconds: 300
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/cloud/api/lib.sh
. "$HERE/../cloud/api/lib.sh"

trap fake_cloud_down EXIT
"$LOLIGO" up --dir "$D" --osd-size 256M --fs >"$T/up"
# An address that is not loopback's, in this script's own network.
ip address add 192.0.2.1/32 dev lo
"$BROWSER_PYTHON" -B "$HERE/storage.py" "$D" "$T"
say ok
