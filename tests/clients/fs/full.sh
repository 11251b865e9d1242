#!/usr/bin/env bash
# In a full pool every removal of `ceph fs subvolume` works, what adds something fails, and a failure leaves nothing behind.
# loligo-only
# needs-stock-mds
# shellcheck source=tests/clients/fs/lib.sh
. "$(dirname "$0")/lib.sh"
sub() { ceph fs subvolume "$@"; }
is_full() { ceph health detail | grep -q POOL_FULL; }
has_space() { ! is_full; }
is_listed() { [ "$(sub ls $FS | jq -r '.[].name' | sort | xargs)" = "$1" ]; }

fs_up
mds_start a; await_active a
fs_mount "$T/m"
for name in kept retained; do
  sub create $FS $name
  head -c 8M /dev/urandom >"$T/m$(sub getpath $FS $name)/file"
done
sync "$T"/m/volumes/_nogroup/*/*/file
for name in kept retained; do
  sub snapshot create $FS $name s
  for key in one two; do sub snapshot metadata set $FS $name s $key value; done
done
sub metadata set $FS kept key value
sub authorize $FS kept guest
mkdir "$T/m/volumes/_nogroup/legacy"
ceph config set mgr mgr/volumes/snapshot_clone_delay 3600
sub snapshot clone $FS kept s pending

ceph osd pool set-quota data max_bytes 12M 2>/dev/null
await 30 "the pool is full" is_full

say "what adds something fails"
expect_fail 122 "error in write" sub create $FS new
expect_fail 122 "error in write" sub metadata set $FS kept other value
expect_fail 122 "error in write" sub snapshot clone $FS retained s copy
same "$(find "$T"/m/volumes/_nogroup -name '*.tmp')" "" "temporary files"
same "$(find "$T/m/volumes/_index/clone" -type l | wc -l)" 1 "clones in the index"

say "removals work"
sub metadata rm $FS kept key
sub snapshot metadata rm $FS kept s one
sub deauthorize $FS kept guest
same "$(sub authorized_list $FS kept | jq -c .)" '[]'
ceph fs clone cancel $FS pending
sub rm $FS pending --force
sub rm $FS legacy
sub rm $FS retained --retain-snapshots
same "$(sub info $FS retained | jq -r .state)" snapshot-retained
is_full || die "the pool was not full all the time"
fs_umount "$T/m"
for name in kept retained; do sub snapshot rm $FS $name s; done

say "the space comes back"
await 60 "only one subvolume is left" is_listed kept
await 60 "the pool has space" has_space
say ok
