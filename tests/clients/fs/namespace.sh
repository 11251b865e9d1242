#!/usr/bin/env bash
# Two mounts of ceph-fuse: snapshots keep data through renames and hard links, quotas and locks hold across mounts, a
# key keeps to its path, and deleted files free their objects. A new daemon takes over in the middle.
# loligo-only
# needs-stock-mds
# shellcheck source=tests/clients/fs/lib.sh
. "$(dirname "$0")/lib.sh"
X=$T/x Y=$T/y
setxattr() { /usr/bin/python3 -c 'import os, sys; os.setxattr(sys.argv[1], sys.argv[2], sys.argv[3].encode())' "$@"; }
# Without a truncation, so that the OSDs alone must keep the old bytes.
overwrite() { echo "$2" | dd of="$1" conv=notrunc,fsync status=none; }
is_refused() { ! "$@" 2>/dev/null; }
add_file() { touch "$(mktemp -u -p "$1")"; }
data_is_gone() { [ -z "$("$LOLIGO" rados -p data ls --all)" ]; }
check_snapshots() {
  same "$(cd "$1" && cat a/.snap/one/{moved,dir/below,linked,deleted} b/.snap/two/{moved,dir/below,link} b/{moved,dir/below,link} | xargs)" \
    "1 1 1 1 2 2 2 3 3 3" "the snapshots in $1"
}

fs_up
mds_start a; await_active a; mds_start b
fs_mount "$X"; fs_mount "$Y"

say "snapshots"
mkdir -p "$X"/{a/dir,b}
for file in moved dir/below linked deleted; do echo 1 >"$X/a/$file"; done
ln "$X/a/linked" "$X/b/link"
mkdir "$X/a/.snap/one"
mv "$X/a/moved" "$X/a/dir" "$X/b"
rm "$X/a/deleted" "$X/a/linked"
for file in moved dir/below link; do overwrite "$Y/b/$file" 2; done
mkdir "$Y/b/.snap/two"
for file in moved dir/below link; do overwrite "$X/b/$file" 3; done
check_snapshots "$Y"
expect_fail 1 "Read-only" touch "$Y/a/.snap/one/new"

say "a lock, through a failover"
exec 8>"$X/lock"; flock 8
expect_fail 1 "^$" flock -n "$Y/lock" true
mds_kill a; await_active b
expect_fail 1 "^$" flock -n "$Y/lock" true
flock "$Y/lock" true 8>&- & waiter=$!
exec 8>&-
wait $waiter
check_snapshots "$X"

say "a quota and a key for one directory"
mkdir -p "$X/home/deep"
setxattr "$X/home" ceph.quota.max_files 10
ceph fs authorize $FS client.tenant /home rw >"$T/tenant.keyring"
fs_mount "$T/home" --id tenant --keyring "$T/tenant.keyring" -r /home
expect_fail 1 "Permission denied" setxattr "$T/home" ceph.quota.max_files 0
expect_fail 1 "Permission denied" mkdir "$T/home/.snap/s"
touch "$T"/home/deep/{1..8}
await 10 "the quota holds on the other mount" is_refused add_file "$Y/home/deep"
fs_umount "$T/home"

say "deletion"
rmdir "$X/a/.snap/one" "$X/b/.snap/two"
rm -r "${X:?}"/*
fs_umount "$X"; fs_umount "$Y"
await 60 "the data pool is empty" data_is_gone
say ok
