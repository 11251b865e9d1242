#!/usr/bin/env bash
# CephFS keeps the files of a folder in an erasure coded pool: writes in place, truncation, a snapshot, backtraces that
# a new MDS follows, and the purge of deleted files.
# loligo-only
# needs-stock-mds
# shellcheck source=tests/clients/fs/lib.sh
. "$(dirname "$0")/../fs/lib.sh"
X=$T/x Y=$T/y
objects() { "$LOLIGO" rados -p coded ls; }
is_purged() { [ -z "$(objects)" ]; }
# in_both COMMAND...: the same change to a file of the mount and to a local one.
in_both() { "$@" "$X/coded/file"; "$@" "$T/file"; }
patch() { dd if="$T/patch" of="$2" bs=1000 seek="$1" conv=notrunc,fsync status=none; }

cluster_up --osds 3
fs_up
ceph osd erasure-code-profile set coded k=2 m=1 crush-failure-domain=osd
ceph osd pool create coded 4 4 erasure coded --autoscale-mode off 2>/dev/null
expect_fail 22 "no overwrite support" ceph fs add_data_pool $FS coded
ceph osd pool set coded allow_ec_overwrites true 2>/dev/null
ceph fs add_data_pool $FS coded 2>/dev/null
mds_start a; await_active a; mds_start b
fs_mount "$X"
mkdir "$X/coded"
setfattr -n ceph.dir.layout.pool -v coded "$X/coded"

say "a file is written, patched and cut, around a snapshot"
head -c 9000001 /dev/urandom >"$T/first"
head -c 70000 /dev/urandom >"$T/patch"
in_both cp "$T/first"
sync "$X/coded/file"
ln "$X/coded/file" "$X/link"
mkdir "$X/coded/.snap/first"
in_both patch 4170
in_both truncate -s 5000003
in_both patch 6000
same "$(getfattr --absolute-names --only-values -n ceph.file.layout.pool "$X/coded/file")" coded

say "a new MDS finds it by its backtrace, and a new client reads it without a shard"
fs_umount "$X"
ceph tell mds.a flush journal >/dev/null
"$LOLIGO" rados -p coded listxattr "$(objects | grep '\.00000000$')" | grep -qx parent
mds_kill a; await_active b
kill -9 "$(cat "$T/c/run/osd.1.pid")"
fs_mount "$Y"
cmp "$Y/link" "$T/file"
cmp "$Y/coded/.snap/first/file" "$T/first"
"$LOLIGO" up --dir "$T/c" >/dev/null

say "its objects go with it"
rmdir "$Y/coded/.snap/first"
rm "$Y/link" "$Y/coded/file"
fs_umount "$Y"
await 60 "the file is purged" is_purged
say ok
