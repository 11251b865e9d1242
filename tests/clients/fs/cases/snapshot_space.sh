#!/usr/bin/env bash
# A snapshot keeps more deleted files than a directory fragment holds. Its removal frees their space.
# limit-seconds: 900
# loligo-only
# needs-stock-mds
# shellcheck source=tests/clients/fs/cases/lib.sh
. "$(dirname "$0")/lib.sh"
FILES=${FILES:-11000}

serve "$MDS"; fs_mount "$X"; mkdir "$X/d"
say "X writes $FILES files, takes a snapshot, and deletes them"
load write "$X/d" "$FILES"; sync -f "$X"; mkdir "$X/d/.snap/s"; find "$X/d" -type f -delete; fs_umount "$X"
say "Y reads the snapshot"
fs_mount "$Y"; same "$(ls "$Y/d")" ""; load verify "$Y/d/.snap/s" "$FILES"
say "Y removes it"
rmdir "$Y/d/.snap/s"
# Stock's MDS drops a snapshot's names only when it reads or writes their directory.
[ "$MDS" = loligo ] || rmdir "$Y/d"
fs_umount "$Y"
await 120 "the data pool empties" data_pool_is_empty
say "ok"
