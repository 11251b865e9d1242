#!/usr/bin/env bash
# Statuses, error codes, headers and bodies, against those that `s3/peers` has recorded of MinIO and radosgw.
# loligo-only
# needs-s3-client
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/s3/lib.sh
. "$(dirname "$0")/lib.sh"

s3_up
/usr/bin/python3 "$HERE/responses.py"
say ok
