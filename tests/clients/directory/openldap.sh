#!/usr/bin/env bash
# 5,000 users of two OpenLDAP servers, in Chromium and with `openstack`. The first server is killed.
# loligo-only
# needs-browser
# needs-openstack
# needs-debian: slapd ldap-utils
# limit-seconds: 400
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/directory/support/lib.sh
. "$HERE/support/lib.sh"

fake_cloud_up <<<"$QUICK_HASHES"
"$BROWSER_PYTHON" -B "$HERE/company.py" "$D" "$T" openldap
say ok
