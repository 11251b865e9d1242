#!/usr/bin/env bash
# A client is silent while nobody wants its files, and then goes on with them: with our MDS also past session_autoclose.
# limit-seconds: 600
# loligo-only
# needs-stock-mds
# shellcheck source=tests/clients/fs/cases/lib.sh
. "$(dirname "$0")/lib.sh"
if [ "$MDS" = stock ]; then DURATION=${DURATION:-90}; else DURATION=${DURATION:-400}; fi

serve "$MDS"; fs_mount "$X"; fs_mount "$Y"; address=$(client_status "$X" .addr_str)
mkdir "$X/x" "$Y/y"; echo "12345 and the rest" >"$T/data"
load keep_open "$T/data" "$X/x/file" "$T/ready" "$T/proceed" & writer=$!
await 30 "X writes" test -e "$T/ready"
say "X is stopped for $DURATION s, while Y works elsewhere"
kill -STOP "${CLIENT_PID[$X]}"; end=$((SECONDS + DURATION))
while [ $SECONDS -lt $end ]; do echo $SECONDS >"$Y/y/$SECONDS"; sleep 5; done
kill -CONT "${CLIENT_PID[$X]}"; touch "$T/proceed"
wait $writer || die "X cannot go on with its open file"
! is_blocklisted "$address" || die "X was evicted"
same "$(cat "$Y/x/file")" "woken and the rest"
say "ok"
