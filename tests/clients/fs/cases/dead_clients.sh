#!/usr/bin/env bash
# A killed reader does not keep a removed file's objects, and an evicted writer is fenced for 30 days.
# limit-seconds: 180
# loligo-only
# needs-stock-mds
# shellcheck source=tests/clients/fs/cases/lib.sh
. "$(dirname "$0")/lib.sh"

serve loligo
ceph fs set $FS session_timeout 30
fs_mount "$X"
fs_mount "$Y"

say "X reads a file and is killed; Y removes the file"
dd if=/dev/urandom of="$Y/file" count=8 conv=fsync status=none
cmp "$X/file" "$Y/file"
kill -KILL "${CLIENT_PID[$X]}"
rm "$Y/file"
await 60 "the data pool empties" data_pool_is_empty

say "Y is evicted"
admin a client evict "id=$(client_status "$Y" .id)"
fence_end=$(ceph osd blocklist ls -f json | jq -rs '.[0] | map(.until) | max')
[ "$(date -d "$fence_end" +%s)" -gt "$(date -d '29 days' +%s)" ] || die "the fence ends at $fence_end"
say "ok"
