#!/usr/bin/env bash
# A client stops while it holds the caps to write a file. A reader gets all bytes soon after the session timeout.
# limit-seconds: 180
# runs-alone
# loligo-only
# needs-stock-mds
# shellcheck source=tests/clients/fs/cases/lib.sh
. "$(dirname "$0")/lib.sh"
TIMEOUT=30

serve "$MDS"; ceph fs set $FS session_timeout $TIMEOUT
fs_mount "$X"; fs_mount "$Y"; address=$(client_status "$X" .addr_str)
say "X writes 10 MB, syncs, keeps the file open, and is stopped"
head -c 10000000 /dev/urandom >"$T/data"
load keep_open "$T/data" "$X/file" "$T/ready" "$T/proceed" 2>"$T/writer.out" & writer=$!
await 30 "X writes" test -e "$T/ready"
kill -STOP "${CLIENT_PID[$X]}"; stopped=$SECONDS
timeout $((TIMEOUT + 20 * PATIENCE)) cmp "$T/data" "$Y/file" || die "Y does not read what X wrote"
say "Y has read it $((SECONDS - stopped)) s later"
is_blocklisted "$address" || die "$address is not blocklisted: $(ceph osd blocklist ls 2>&1)"
say "X wakes, and changes nothing"
kill -CONT "${CLIENT_PID[$X]}"; touch "$T/proceed"
! wait $writer || die "X wrote without an error"
fs_umount "$Y"; fs_mount "$Y"; cmp "$T/data" "$Y/file" || die "X changed the file"
say "ok"
