#!/usr/bin/env bash
# Users and groups that a mock of Keystone has from LDAP keep their ids and roles after an import.
# loligo-only
# needs-debian: slapd ldap-utils python3-bcrypt
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/directory/support/lib.sh
. "$HERE/support/lib.sh"

trap '"$LOLIGO" down --dir "$D/a" >/dev/null 2>&1 || :; rm -rf "$T" "$D"' EXIT
unset CEPH_CONF
/usr/bin/python3 -B "$HERE/imported.py" "$D"
say ok
