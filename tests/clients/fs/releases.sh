#!/usr/bin/env bash
# ceph-fuse of an older and a newer release beside the installed one: they share files, snapshots, quotas and locks, and follow a failover.
# They are unpacked from the releases of Debian in SUITES, and run with their own C library.
# loligo-only
# needs-stock-mds
# downloads
# limit-seconds: 600

# The namespace of a job that starts meanwhile would copy the mounts, and keep ceph-fuse from ending.
[ -n "${HAS_MOUNTS:-}" ] || HAS_MOUNTS=1 exec unshare --mount bash "$0"
# shellcheck source=tests/clients/fs/lib.sh
. "$(dirname "$0")/lib.sh"
X=$T/x Y=$T/y

# unpack SUITE: makes a folder with that release's ceph-fuse, and `run/ceph-fuse` in it that runs it.
unpack() {
  local root=$DOWNLOADS/ceph-fuse-$1 lib
  lib=$root/usr/lib/$(uname -m)-linux-gnu
  if [ ! -x "$root/run/ceph-fuse" ]; then
    rm -rf "$root"; mkdir -p "$DOWNLOADS"
    mmdebstrap --quiet --variant=extract --include=ceph-fuse \
      "$1" "$root" http://deb.debian.org/debian >&2
    mkdir -p "$root/run"
    printf '#!/bin/sh\nexec %q --library-path %q %q "$@"\n' "$(find "$root" -name 'ld-linux*' -path '*-linux-gnu/*' | head -n 1)" \
      "$lib:$lib/ceph:${lib/\/usr\/lib\//\/lib\/}" "$root/usr/bin/ceph-fuse" >"$root/run/ceph-fuse"
    chmod +x "$root/run/ceph-fuse"
  fi
}
is_over_quota() { ! head -c 3M /dev/zero 2>/dev/null >>"$1"; }

SUITES=${SUITES:-bullseye trixie}
for suite in $SUITES; do unpack "$suite"; done
[ -z "${UNPACK_ONLY:-}" ] || exit 0
fs_up
mds_start a; await_active a; mds_start b
fs_mount "$X"
for suite in $SUITES; do
  say "$("$DOWNLOADS/ceph-fuse-$suite/run/ceph-fuse" --version)"
  PATH=$DOWNLOADS/ceph-fuse-$suite/run:$PATH fs_mount "$Y"
  theirs=$Y/$suite ours=$X/$suite
  mkdir -p "$theirs/d" "$theirs/small"
  head -c 9M /dev/urandom >"$theirs/big"; truncate -s 5M "$theirs/big"; chmod 640 "$theirs/big"
  for n in $(seq 100); do echo "$n" >"$theirs/d/$n"; done
  ln "$theirs/big" "$theirs/hard"; ln -s big "$theirs/soft"; mv "$theirs/d/1" "$theirs/d/2"
  setfattr -n user.colour -v red "$theirs/big"
  same "$(getfattr --only-values --absolute-names -n user.colour "$ours/hard")" red
  tree_sums "$theirs" >"$T/sums"; tree_sums "$ours" | cmp - "$T/sums"
  mkdir "$theirs/.snap/s"; rm -r "$ours/d"; echo more >>"$theirs/big"
  tree_sums "$theirs/.snap/s" | cmp - "$T/sums"
  setfattr -n ceph.quota.max_bytes -v 1000000 "$ours/small"
  await 30 "the quota holds" is_over_quota "$theirs/small/file"
  exec {lock}<"$theirs/big"; flock $lock
  failed=$(mds_active); ceph mds fail "$failed" 2>/dev/null
  await_active "$(tr ab ba <<<"$failed")"
  ! flock -n "$ours/big" true || die "the lock was lost in the failover"
  exec {lock}<&-
  echo after >"$theirs/after"; rmdir "$theirs/.snap/s"
  same "$(tree_sums "$ours")" "$(tree_sums "$theirs")" "the two mounts"
  fs_umount "$Y"
  await 30 "mds.$failed stands by" mds_is "$failed" up:standby
done
say ok
