#!/usr/bin/env bash
# `loligo mds` as an operator meets it: `up --fs`, commands, rights, options, standby-replay, and the time of a failover.
# loligo-only
# needs-stock-mds
# limit-seconds: 120
# shellcheck source=tests/clients/fs/lib.sh
. "$(dirname "$0")/lib.sh"
X=$T/x Y=$T/y
tell() { ceph tell "mds.$1" "${@:2}"; }
has_clients() { ceph fs status | grep -q "^$FS - $1 clients"; }
has_option() { [ "$(tell "$1" config get "$2" | jq -r ".$2")" = "$3" ]; }
has_no_ops() { [ "$(tell "$1" ops | jq .num_ops)" = 0 ]; }
has_no_scrub() { tell "$1" scrub status | grep -q "no active scrubs"; }
# fail_over SECONDS cmd...: after the command, a client's next change must be durable within so long.
fail_over() {
  local began took
  began=$(date +%s%3N); "${@:2}"
  timeout $((60 * PATIENCE)) mkdir "$X/after.$began"; sync "$X"
  took=$(($(date +%s%3N) - began))
  say "clients went on after $took ms"
  [ $took -le $(($1 * 1000)) ] || die "the failover took $took ms"
}

say "up --fs: one daemon serves, one stands by, and both come back"
cluster_up --osds 1 --fs
grep -q "ceph-fuse /mnt" "$T/up.out" || die "up does not say how to mount: $(cat "$T/up.out")"
ceph mds stat | grep -qxE "$FS:1 \{0=[ab]=up:active\} 1 up:standby" || die "$(ceph mds stat)"
fs_mount "$X"
mkdir -p "$X/home/u"; head -c 5M /dev/urandom >"$X/home/big"; ln "$X/home/big" "$X/hard"; ln -s home/big "$X/soft"
tree_sums "$X" >"$T/sums"
fs_umount "$X"
same "$("$LOLIGO" status --dir "$T/c" | grep -c '^mds\.[ab] *running')" 2
same "$("$LOLIGO" down --dir "$T/c")" "4 daemons stopped"
cluster_up
fs_mount "$X"
tree_sums "$X" | cmp - "$T/sums"

say "commands"
active=$(mds_active); standby=$(tr ab ba <<<"$active")
same "$(command ceph tell mds.$FS:0 status 2>/dev/null | jq -r .state)" up:active "stock's ceph, by rank"
same "$(ceph daemon "$T/c/run/mds.$standby.asok" status | jq -r .state)" up:standby
same "$(tell "$active" session ls | jq -r '.[].client_metadata.mount_point')" "$X"
await 10 "no request is in flight" has_no_ops "$active"
[ "$(tell "$active" cache status | jq .pool.bytes)" -gt 0 ] || die "the cache is empty"
same "$(tell "$active" flush journal | jq .return_code)" 0
same "$(tell "$active" scrub start / recursive | jq .return_code)" 0
await 10 "the scrub ends" has_no_scrub "$active"
same "$(tell "$active" damage ls | jq length)" 0
expect_fail 2 "/nothing does not exist" tell "$active" scrub start /nothing
expect_fail 11 "has no rank" tell "$standby" flush journal
expect_fail 22 "name the clients" tell "$active" client evict
expect_fail 95 "does not support more than one rank" ceph fs set $FS max_mds 2
await 20 "fs status counts the client" has_clients 1

say "options"
ceph config set mds mds_cache_memory_limit 64M
await 10 "the daemon has the option" has_option "$active" mds_cache_memory_limit $((64 << 20))
expect_fail 22 "from 0.1" tell "$active" config set mds_beacon_grace 0
expect_fail 1 "has no effect in loligo" "$LOLIGO" mds -f -i c --mds-bal-interval 5
sed s/mds.a/mds.c/ "$T/c/mds/ceph-a/keyring" >"$T/unknown"
expect_fail 1 "refuse its key" "$LOLIGO" mds -f -i c --keyring "$T/unknown"

say "a user of one directory, who may tell the daemon nothing, and is evicted"
ceph fs authorize $FS client.u /home/u rw >"$T/c/ceph.client.u.keyring"
expect_fail 13 EACCES ceph --id u tell "mds.$active" session ls
(fs_mount "$Y" --id u) 2>/dev/null && die "client.u has mounted the root"
fs_mount "$Y" --id u -r /home/u
echo mine >"$Y/file"; same "$(cat "$X/home/u/file")" mine
tell "$active" client evict auth_name=u
same "$(tell "$active" client ls | jq length)" 1
! mkdir "$Y/late" 2>/dev/null || die "an evicted client has written"

say "kill -9 of the active daemon"
tree_sums "$X/home" >"$T/sums"
fail_over 10 kill -9 "$(cat "$T/c/run/mds.$active.pid")"
same "$(mds_active)" "$standby"

say "a daemon in standby-replay takes over from one that is failed, which then follows it"
ceph fs set $FS allow_standby_replay true
cluster_up
await 20 "mds.$active follows" mds_is "$active" up:standby-replay
fail_over 10 ceph mds fail "$standby"
same "$(mds_active)" "$active"
await 20 "mds.$standby follows" mds_is "$standby" up:standby-replay

say "a daemon that is stopped hands its rank on"
fail_over 10 kill -TERM "$(cat "$T/c/run/mds.$active.pid")"
fs_umount "$X"; fs_mount "$X"
tree_sums "$X/home" | cmp - "$T/sums"
same "$(find "$X" -maxdepth 1 -name 'after.*' | wc -l)" 3
say ok
