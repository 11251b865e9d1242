#!/usr/bin/env bash
# Our MDS among failures that are not its death: monitors die and hang, it hangs itself, it is blocklisted, and the file system is taken down.
# A client writes all the while, and sees no error.
# loligo-only
# needs-stock-mds
# limit-seconds: 240
# shellcheck source=tests/clients/fs/lib.sh
. "$(dirname "$0")/lib.sh"
X=$T/x
mon_pid() { cat "$T/c/run/mon.$1.pid"; }
written() { wc -l <"$T/written"; }
has_written() { [ "$(written)" -gt "$1" ]; }
# (A client needs 30 s to give up a monitor that hangs.)
goes_on() { await 45 "the client goes on" has_written $(($(written) + 3)); }
has_quorum() { [ "$(timeout 5 "$LOLIGO" ceph quorum_status | jq '.quorum | length')" = 3 ]; }
is_settled() { ceph mds stat | grep -q "=up:active} 1 up:standby"; }
has_stopped() { ceph mds stat | grep -q "^$FS:0 2 up:standby"; }

cluster_up --mons 3 --osds 1
fs_up
mds_start a; await_active a; mds_start b
fs_mount "$X"
: >"$T/written"
(
  n=0
  while [ ! -e "$T/stop" ]; do
    n=$((n + 1)); echo $n >"$X/$n"; sync "$X/$n" "$X"; echo $n >>"$T/written"; sleep 0.05
  done
) &
writer=$!
goes_on

gid=$(mds_gid a)
for mon in a b c; do
  say "kill -9 of mon.$mon: the same daemon serves on"
  kill -9 "$(mon_pid $mon)"
  # The time in which the monitors would replace a daemon that had not come back.
  sleep 4
  cluster_up; await 30 "three monitors" has_quorum
  same "$(mds_gid a) $(mds_active)" "$gid a"
done

say "the active daemon hangs: it is replaced after the grace, and starts anew when it wakes"
ceph config set global mds_beacon_grace 6
sleep 2
kill -STOP "${MDS_PID[a]}"
await_active b; goes_on
kill -CONT "${MDS_PID[a]}"
await 20 "mds.a stands by" mds_is a up:standby
[ "$(mds_gid a)" != "$gid" ] || die "mds.a has kept its global id"
ceph config rm global mds_beacon_grace

say "the operator blocklists the active daemon"
gid=$(mds_gid b)
ceph osd blocklist add "$(mds_infos | jq -r 'select(.name == "b").addr')" 2>/dev/null
await 20 "mds.b starts anew" mds_has_booted b "$gid"
await 20 "one daemon is active, and one stands by" is_settled; goes_on
# Back at once, mds.b may get its own rank again.
active=$(mds_active); standby=$(tr ab ba <<<"$active")

say "mds_join_fs: the daemon that prefers the file system gets it"
ceph config set "mds.$standby" mds_join_fs $FS
await_active "$standby"; goes_on

say "the only daemon dies, and comes back"
await 20 "mds.$active stands by" mds_is "$active" up:standby
mds_kill "$active" TERM; mds_kill "$standby"
mds_start "$standby"; await_active "$standby"; goes_on; mds_start "$active"

touch "$T/stop"; wait $writer || die "the client saw an error"
fs_umount "$X"

say "the file system is taken down, and comes up"
ceph fs set $FS down true 2>/dev/null
await 30 "the rank stops" has_stopped
ceph fs set $FS down false 2>/dev/null
await_active "$standby"
fs_mount "$X"
(cd "$X" && xargs cat <"$T/written") | cmp - "$T/written"
say ok
