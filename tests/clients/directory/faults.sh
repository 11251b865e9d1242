#!/usr/bin/env bash
# Wrong settings, odd entries, and directories that hang or talk nonsense, with three cloud nodes.
# loligo-only
# needs-debian: slapd ldap-utils oathtool
# limit-seconds: 400
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/directory/support/lib.sh
. "$HERE/support/lib.sh"

fake_cloud_up <<<"$QUICK_HASHES"
"$LOLIGO" up --dir "$D" --cloud --members 3 >/dev/null
/usr/bin/python3 -B "$HERE/faults.py" "$D" "$T"
say ok
