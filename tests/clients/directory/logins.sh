#!/usr/bin/env bash
# Users of two small OpenLDAP servers log in, have a role through nested groups, and lose it again.
# loligo-only
# needs-debian: slapd ldap-utils
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/directory/support/lib.sh
. "$HERE/support/lib.sh"

fake_cloud_up <<<"$QUICK_HASHES"
/usr/bin/python3 -B "$HERE/logins.py" "$D" "$T"
say ok
