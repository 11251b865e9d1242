#!/usr/bin/env bash
# PCI devices in Chromium: an offer, a flavor with the device, and the drive after its server.
# loligo-only
# needs-browser
# limit-seconds: 200
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/cloud/api/lib.sh
. "$HERE/../cloud/api/lib.sh"

trap fake_cloud_down EXIT
"$LOLIGO" up --dir "$D" --osd-size 256M --cloud --fake-hypervisor >"$T/up"
"$BROWSER_PYTHON" -B "$HERE/devices.py" "$D" "$T"
say ok
