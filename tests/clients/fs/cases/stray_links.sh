#!/usr/bin/env bash
# Many files lose their first name and live on by a hard link, across a restart. Without it, their data goes.
# limit-seconds: 900
# loligo-only
# needs-stock-mds
# shellcheck source=tests/clients/fs/cases/lib.sh
. "$(dirname "$0")/lib.sh"
FILES=${FILES:-20000}

serve "$MDS"; fs_mount "$X"; mkdir "$X/first" "$X/second"
say "X writes $FILES files, links them elsewhere, and removes the first names"
load write "$X/first" "$FILES"; load link "$X/first" "$X/second" "$FILES"; rm -r "$X/first"; fs_umount "$X"
say "the MDS restarts; Y reads them, with one link each"
mds_kill a; mds_start a; await_active a
fs_mount "$Y"; load verify "$Y/second" "$FILES"
say "Y removes the rest"
rm -r "$Y/second"; fs_umount "$Y"
await 120 "the data pool empties" data_pool_is_empty
say "ok"
