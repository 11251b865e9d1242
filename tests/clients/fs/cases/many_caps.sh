#!/usr/bin/env bash
# A client holds many caps and a lock while the rank goes to stock's MDS and back. It keeps its session and its lock.
# limit-seconds: 900
# loligo-only
# needs-stock-mds
# shellcheck source=tests/clients/fs/cases/lib.sh
. "$(dirname "$0")/lib.sh"
FILES=${FILES:-100000}
is_holding() { ! is_gone "$holder" || die "X cannot open its files"; test -e "$T/ready"; }
# hand_over FROM TO: one takeover, by the process that stood by.
hand_over() {
  local gid began=$SECONDS
  await 60 "mds.$2 stands by" mds_is "$2" up:standby; gid=$(mds_gid "$2")
  ceph mds fail "$1" 2>/dev/null; await 180 "mds.$2 is active" mds_is "$2" up:active
  say "mds.$2 took over in $((SECONDS - began)) s"
  same "$(mds_gid "$2")" "$gid" "the global id of mds.$2"
  same "$(admin "$2" session ls | jq ".[] | select(.id == $id).num_caps >= $FILES")" true "X has its caps"
  ! is_blocklisted "$address" || die "X was evicted"
  expect_fail 9 '' flock --nonblock --conflict-exit-code 9 "$Y/d/f0" true
}

serve "$MDS"; mds_start b stock
fs_mount "$X"; fs_mount "$Y"; id=$(client_status "$X" .id); address=$(client_status "$X" .addr_str)
say "X holds $FILES caps and a lock"
mkdir "$X/d"; load create "$X/d" "$FILES"
load hold "$X/d" "$FILES" "$T/ready" "$T/proceed" & holder=$!
await 300 "X opens its files" is_holding
hand_over a b
hand_over b a
touch "$T/proceed"; wait $holder || die "X saw an error"
flock --timeout $((10 * PATIENCE)) "$Y/d/f0" true || die "the lock outlived its holder"
say "ok"
