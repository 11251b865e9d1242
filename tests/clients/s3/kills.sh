#!/usr/bin/env bash
# kill -9 of gateways and OSDs under writes loses no acknowledged object, and deleted space returns within a minute.
# loligo-only
# needs-s3-client
# limit-seconds: 600
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/s3/lib.sh
. "$(dirname "$0")/lib.sh"

s3_up
/usr/bin/python3 "$HERE/kills.py" "$CLUSTER"
say ok
