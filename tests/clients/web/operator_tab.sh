#!/usr/bin/env bash
# With one login in Chromium, the cloud's Operator tab sets up backups, alerts, pools, flavors and S3 users.
# loligo-only
# needs-browser
# limit-seconds: 400
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/cloud/api/lib.sh
. "$HERE/../cloud/api/lib.sh"

fake_cloud_up <<'END'
[identity]
password_hash_rounds = 4
[oslo_policy]
enforce_new_defaults = true
END
"$LOLIGO" up --dir "$D" --steward --s3 >"$T/up"
"$BROWSER_PYTHON" -B "$HERE/operator_tab.py" "$D" "$T"
say ok
