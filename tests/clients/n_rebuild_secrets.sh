#!/usr/bin/env bash
# After `mon rebuild`, `up` starts every kind of daemon again, and saved passphrases come back from a dump.
# loligo-only
# limit-seconds: 400
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/lib.sh"

# Sockets lie below this folder, so its path must be short.
D=$(mktemp -d /tmp/rebuild.XXXXXX)
finish() {
  local status=$?
  [ $status = 0 ] || { tail -n 8 "$D"/log/*.log || :; echo "FAILED: $0 (exit $status)"; }
  "$LOLIGO" down --dir "$D" >/dev/null 2>&1 || :
  rm -rf "$T" "$D"
}
trap finish EXIT
export CEPH_CONF=$D/ceph.conf
ours() { "$LOLIGO" ceph "$@" 2>/dev/null; }
users() { for user in s3 glance cinder; do ours auth get client.$user; done; }
s3_user() { "$LOLIGO" radosgw-admin user info --uid admin; }

say "a cluster with all daemons, and an OSD that is registered as an encrypted one"
"$LOLIGO" up --dir "$D" --osds 5 --osd-size 1G --s3 --fs --steward --cloud --fake-hypervisor --erasure-code 2+1 >/dev/null </dev/null
uuid=$(cat /proc/sys/kernel/random/uuid)
lockbox=$(ceph-authtool --gen-print-key)
id=$(jq -n --arg own "$(ceph-authtool --gen-print-key)" --arg lockbox "$lockbox" \
  '{cephx_secret: $own, cephx_lockbox_secret: $lockbox, dmcrypt_key: "sesame"}' | ours osd new "$uuid" -i -)
ours config-key dump dm-crypt/ >"$T/dump"
ours auth get "client.osd-lockbox.$uuid" >"$T/lockbox"
ours config-key dump steward/ >"$T/steward"
users >"$T/users"
s3_user >"$T/s3-user"

say "the rebuild warns"
"$LOLIGO" down --dir "$D" >/dev/null
rm -r "$D"/mon/*/store.db
"$LOLIGO" mon rebuild --dir "$D" --without "$id" >"$T/report" 2>&1
grep -q '^warning: the passphrases of encrypted OSDs' "$T/report" || die "no word of passphrases"
grep -q "^warning: S3's master key" "$T/report" || die "no word of the master key"
grep -q 'schedules, alert targets' "$T/report" || die "no word of schedules"

say "up needs no other step"
"$LOLIGO" up --dir "$D" --no-wait >/dev/null </dev/null
users | diff "$T/users" - || die "the daemons' users are not the same"
s3_user | diff "$T/s3-user" - || die "S3 does not open its sealed secrets"

say "the dump comes back, and replaces nothing"
"$LOLIGO" mon import-keys "$T/dump"
"$LOLIGO" mon import-keys -c "$CEPH_CONF" -k "$D/ceph.client.admin.keyring" "$T/dump" "$T/dump"
"$LOLIGO" mon import-keys "$T/steward"
ours auth import -i - <"$T/lockbox"
sed s/sesame/other/ "$T/dump" >"$T/other"
expect_fail 1 'the monitors have another value' "$LOLIGO" mon import-keys "$T/other"
expect_fail 1 'another value .* than an earlier file' "$LOLIGO" mon import-keys "$T/dump" "$T/other"
expect_fail 1 'is no output of' "$LOLIGO" mon import-keys "$T/lockbox"
same "$(ours -n "client.osd-lockbox.$uuid" -k "$T/lockbox" config-key get "dm-crypt/osd/$uuid/luks")" sesame
say ok
