#!/usr/bin/env bash
# The operator's means in a cloud: limits, a deleted project, usage in the metrics, a proxy, and a new master key.
# loligo-only
# needs-s3-client
# needs-openstack
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/s3/lib.sh
. "$(dirname "$0")/lib.sh"
OURS=$PYTHONPATH
# shellcheck source=tests/clients/cloud/api/lib.sh
. "$HERE/../cloud/api/lib.sh"
PYTHONPATH=$OURS

fake_cloud_up <<<$'[identity]\npassword_hash_rounds = 4'
export CEPH_CONF=$D/ceph.conf
s3_up
# shellcheck source=/dev/null
. "$D/openrc"
cd "$T" && /usr/bin/python3 "$HERE/tenants.py"

say "after the monitors have lost all master keys, the newest is enough"
for key in $("$LOLIGO" ceph config-key ls | grep -o 's3/[0-9a-f]*'); do "$LOLIGO" ceph config-key rm "$key"; done
expect_fail 1 'not the master key' "$LOLIGO" s3 init --master-key "$CLUSTER/s3/master-key"
"$LOLIGO" s3 init --master-key new-key
"$LOLIGO" radosgw-admin user info --uid admin | grep -q "$AWS_SECRET_ACCESS_KEY"
expect_fail 1 'was the master key before' "$LOLIGO" s3 replace-master-key "$CLUSTER/s3/master-key"
say ok
