#!/usr/bin/env bash
# Notifications by boto3 to webhooks on loopback: the operator's rules, names, redirects, logins and TLS.
# loligo-only
# needs-s3-client
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/s3/lib.sh
. "$(dirname "$0")/lib.sh"

openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost \
  -addext subjectAltName=DNS:localhost -out "$T/hook.pem" -keyout "$T/hook.key" 2>/dev/null
SSL_CERT_FILE=$T/hook.pem s3_up
/usr/bin/python3 "$HERE/notifications.py" "$T/hook.pem" "$T/hook.key"
s3_is_clean
say ok
