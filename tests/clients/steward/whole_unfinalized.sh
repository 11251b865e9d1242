#!/usr/bin/env bash
# Until an upgrade from 0.4 is finalized, no schedule names a bucket or a folder, and no records list one.
# loligo-only
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/mixed/support/lib.sh
. "$(dirname "$0")/../mixed/support/lib.sh"
# shellcheck source=tests/clients/steward/lib.sh
. "$(dirname "$0")/lib.sh"

D=$T/0.4
export OWN=$D CEPH_CONF=$D/ceph.conf
unpack 0.4
trap own_cluster_down EXIT
"$LOLIGO" up --dir "$D" --steward --fs >/dev/null
"$LOLIGO" backup store add whole --url "$T/store" --key-file "$T/key" 2>/dev/null
backup() { "$LOLIGO" backup --store whole "$@"; }
schedule() { "$LOLIGO" schedule add files backup fs:cephfs:/ --store whole --when daily; }
trees() { backup list --json | jq '[.[] | select(.item | test("^(fs|bucket):"))] | length'; }

say "before the upgrade is finalized"
expect_fail 1 'level 4' schedule
expect_fail 1 'level 4' backup create fs:cephfs:/
expect_fail 1 'level 4' backup create storage
expect_fail 1 'need format level 4' backup create cloud
same "$(trees)" 0 "the backups of buckets and file systems"

say "and after"
soon "it can be finalized" can_finalize
"$LOLIGO" finalize --dir "$D" >/dev/null
schedule
backup create cloud
[ "$(trees)" -gt 0 ] || die "the file system is not saved"
say ok
