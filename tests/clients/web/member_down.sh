#!/usr/bin/env bash
# The operator's pages list the cloud's members, and Health warns at each survivor while the former leader is down.
# loligo-only
# limit-seconds: 240
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/cloud/api/lib.sh
. "$HERE/../cloud/api/lib.sh"

trap fake_cloud_down EXIT
"$LOLIGO" up --dir "$D" --osds 1 --osd-size 256M --cloud --fake-hypervisor --members 3 >/dev/null
/usr/bin/python3 -B "$HERE/member_down.py" "$D"
say ok
