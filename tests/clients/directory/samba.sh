#!/usr/bin/env bash
# 5,000 users of two Samba domain controllers, in Chromium and with `openstack`. The first server is killed.
# loligo-only
# needs-browser
# needs-openstack
# needs-debian: samba samba-ad-dc samba-ad-provision
# limit-seconds: 1500
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/directory/support/lib.sh
. "$HERE/support/lib.sh"

fake_cloud_up <<<"$QUICK_HASHES"
"$BROWSER_PYTHON" -B "$HERE/company.py" "$D" "$T" samba
say ok
