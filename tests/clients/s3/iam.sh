#!/usr/bin/env bash
# IAM and STS by boto3: a limited key, signed URLs, a pod's token from an issuer with TLS, and the access log.
# loligo-only
# needs-s3-client
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/s3/lib.sh
. "$(dirname "$0")/lib.sh"

s3_up
cd "$T" && /usr/bin/python3 "$HERE/iam.py" "$CLUSTER"
say ok
