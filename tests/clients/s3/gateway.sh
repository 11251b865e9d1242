#!/usr/bin/env bash
# S3 by `up --s3` and a second gateway: objects, TLS, both styles of address, classes, users, metrics, the check.
# loligo-only
# needs-s3-client
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/s3/lib.sh
. "$(dirname "$0")/lib.sh"

s3_up
same "$(stat -c %a "$CLUSTER/s3rc" "$CLUSTER/s3/master-key" | xargs)" "600 600" "modes of the secrets"
cd "$T" && /usr/bin/python3 "$HERE/gateway.py" "$CLUSTER"
s3_is_clean

say "the check finds what was added to a pool, and what was taken from it"
rados -p s3.data put "blob.$(printf '%032d' 1).0" "$0"
expect_fail 1 '1 orphans' "$LOLIGO" s3 check
"$LOLIGO" s3 check --repair | grep -q '^removed: blob'
rados -p s3.data rm "$(rados -p s3.data ls | head -n 1)"
expect_fail 1 'damaged: first/' "$LOLIGO" s3 check

say "a lost master key is never replaced, and a saved one comes back"
"$LOLIGO" ceph config-key rm "$("$LOLIGO" ceph config-key ls | grep -o 's3/[0-9a-f]*')"
expect_fail 1 'init --master-key' "$LOLIGO" s3 init
head -c 32 /dev/zero | base64 >other
expect_fail 1 'not the master key' "$LOLIGO" s3 init --master-key other
"$LOLIGO" s3 init --master-key "$CLUSTER/s3/master-key"
expect_fail 1 'not implemented' "$LOLIGO" radosgw-admin user info --uid admin --subuser other
say ok
