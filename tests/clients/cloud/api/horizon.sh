#!/usr/bin/env bash
# A user's day in Debian's Horizon, on a cloud with a fake hypervisor: see horizon_day.py.
# loligo-only
# needs-horizon
# limit-seconds: 600
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../../lib.sh"
# shellcheck source=tests/clients/cloud/api/lib.sh
. "$HERE/lib.sh"

fake_cloud_up <"$HERE/../../../harness/tempest/cloud.conf"
"$LOLIGO" up --dir "$D" --s3 >/dev/null
# The fake hosts of `up` offer no consoles, so the agent starts again with them.
agent=$(cat "$D/run/agent.pid")
mapfile -d '' command <"/proc/$agent/cmdline"
kill "$agent"
while [ -e "/proc/$agent/exe" ]; do sleep 0.1; done
"${command[@]}" --screens 127.0.0.1:0 >/dev/null 2>&1 &
/usr/bin/python3 -B "$HERE/horizon_day.py" "$D"
say ok
