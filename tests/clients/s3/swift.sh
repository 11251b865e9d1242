#!/usr/bin/env bash
# Swift's own client and rclone's Swift backend, and then tempest's tests of object storage.
# loligo-only
# needs-openstack
# needs-debian: python3-swiftclient rclone
# needs-tempest
# limit-seconds: 900
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/s3/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=tests/clients/cloud/api/lib.sh
. "$HERE/../cloud/api/lib.sh"

fake_cloud_up <"$HERE/../../harness/tempest/cloud.conf"
export CEPH_CONF=$D/ceph.conf
s3_up
# shellcheck source=/dev/null
. "$D/openrc"
cd "$T" && mkdir -p "tree/a b/ü+%" && head -c 3500K /dev/urandom >tree/large && : >tree/empty
# The client deletes in bulk from 21 objects on.
for i in $(seq 25); do echo "$i" >"tree/a b/ü+%/$i"; done

swift() { command swift --retries 0 "$@"; }
status() { curl -s -o /dev/null -w '%{http_code}' "$@"; }

say "an application credential's access rules"
credential=$(openstack application credential create confined -f json \
  --access-rules '[{"service": "object-store", "method": "GET", "path": "/v1/*/Files/**"}]')
login=$(jq '{auth: {identity: {methods: ["application_credential"], application_credential: {id, secret}}}}' <<<"$credential")
confined=$(curl -fsS -o /dev/null -w '%header{x-subject-token}' --json "$login" "$OS_AUTH_URL/auth/tokens")
eval "$(swift auth)"
swift upload -q Files tree
same "$(status -H "X-Auth-Token: $confined" "$OS_STORAGE_URL/Files/tree/large")" 200 "a read that a rule allows"
same "$(status -H "X-Auth-Token: $confined" "$OS_STORAGE_URL")" 401 "a read at another path"
same "$(status -H "X-Auth-Token: $confined" -X DELETE "$OS_STORAGE_URL/Files/tree/large")" 401 "another method"

say "$(swift --version)"
swift download -q -D back Files
diff -r tree back/tree
swift upload -q --segment-size 1M --object-name dynamic Files tree/large
swift upload -q --segment-size 2M --use-slo --object-name static Files tree/large
swift upload -q --segment-size 1M --use-slo --object-name static Files tree/large
same "$(swift list Files_segments | wc -l)" 8 "segments, without those that were replaced"
swift copy -q --destination /Files/copy Files static
for name in dynamic static copy; do
  swift download -o - Files $name | cmp - tree/large
done

say "temporary URLs and public containers"
swift post -m Temp-URL-Key:secret
for flag in --digest=sha1 --digest=sha512 --iso8601 --prefix-based --ip-range=127.0.0.0/8; do
  url=$(swift tempurl $flag GET 600 "/v1/${OS_STORAGE_URL##*/}/Files/static" secret)
  curl -fsS "$AWS_ENDPOINT_URL/swift$url" | cmp - tree/large
done
url=$(swift tempurl --ip-range=192.0.2.0/24 GET 600 "/v1/${OS_STORAGE_URL##*/}/Files/static" secret)
same "$(status "$AWS_ENDPOINT_URL/swift$url")" 401 "a URL for other addresses"
same "$(status "$OS_STORAGE_URL/Files/copy")" 401 "a private object"
swift post --read-acl '.r:*' Files
curl -fsS "$OS_STORAGE_URL/Files/copy" | cmp - tree/large

swift delete -q Files dynamic static
same "$(swift list Files_segments)" "" "segments of deleted objects"
swift delete -q --all

say "$(rclone --config /dev/null version | sed -n 1p)"
rclone() { command rclone -q --config /dev/null --retries 1 --swift-env-auth --swift-chunk-size 1M "$@"; }
rclone sync tree :swift:rclone
rclone moveto :swift:rclone/large :swift:rclone/moved
mv tree/large tree/moved
rclone sync :swift:rclone :swift:second
rclone purge :swift:rclone
rclone check --download tree :swift:second
rclone purge :swift:second
same "$(rclone ls :swift:)" "" "objects and segments after the purges"
grep -q SwiftPostBulkDelete "$D/log/s3-access.log" || die "swift has not deleted in bulk"

say tempest
/usr/bin/python3 -B -m harness.tempest "$D" object_storage
s3_is_clean
say ok
