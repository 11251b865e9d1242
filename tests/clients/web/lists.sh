#!/usr/bin/env bash
# The web page's list with SERVERS servers (10,000), beside Horizon's: see lists.py. It judges no time.
# loligo-only
# needs-horizon
# limit-seconds: 900
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/cloud/api/lib.sh
. "$HERE/../cloud/api/lib.sh"

fake_cloud_up </dev/null
/usr/bin/python3 -B "$HERE/lists.py" "$D" "${SERVERS:-10000}"
say ok
