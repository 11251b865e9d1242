#!/usr/bin/env bash
# kill -9 of gateways under writes loses no notification, and invents none.
# loligo-only
# needs-s3-client
# limit-seconds: 600
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/s3/lib.sh
. "$(dirname "$0")/lib.sh"

s3_up
/usr/bin/python3 "$HERE/notification_kills.py"
s3_is_clean
say ok
