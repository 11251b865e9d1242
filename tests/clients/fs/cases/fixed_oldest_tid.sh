#!/usr/bin/env bash
# A client never lets the MDS forget its finished requests. Health names it, and another client can always write.
# limit-seconds: 1200
# loligo-only
# needs-stock-mds
# shellcheck source=tests/clients/fs/cases/lib.sh
. "$(dirname "$0")/lib.sh"
FILES=${FILES:-300000}
is_named() { ceph health detail | grep -q "failing to advance its oldest.*client_id: $id"; }
write_as_y() { timeout $((30 * PATIENCE)) dd if=/dev/zero of="$Y/y/file" count=1 conv=fsync status=none || die "Y cannot write"; }

serve "$MDS" --mds-max-completed-requests $((FILES / 3))
fs_mount "$X" --client-inject-fixed-oldest-tid; fs_mount "$Y"; mkdir "$X/x" "$Y/y"
id=$(client_status "$X" .id); address=$(client_status "$X" .addr_str)
say "X creates $FILES files"
load create "$X/x" "$FILES" & writer=$!
was_named=no
until is_gone $writer; do
  write_as_y; ! is_named || was_named=yes; sleep 0.5
done
# The list has a bound, at which the client is evicted.
wait $writer || is_blocklisted "$address" || die "X saw an error, and is not evicted"
[ $was_named = yes ] || await 20 "health names X" is_named
write_as_y
say "ok"
