#!/usr/bin/env bash
# A user's day in Debian's Horizon, on a cloud with a fake hypervisor: see horizon_day.py.
# loligo-only
# needs-horizon
# limit-seconds: 400
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../../lib.sh"
# shellcheck source=tests/clients/cloud/api/lib.sh
. "$HERE/lib.sh"

fake_cloud_up <"$HERE/../support/tempest_cloud.conf"
/usr/bin/python3 -B "$HERE/horizon_day.py" "$D"
say ok
