#!/usr/bin/env bash
# The ways out after a loss: an unfound object is given up, a PG of dead OSDs is exported and serves again, and a
# lost PG is created anew. Also `bench`. The long form gives the commands through stock's `ceph`.
# loligo-only
# shellcheck source=tests/clients/mon/support/lib.sh
. "$(dirname "$0")/../mon/support/lib.sh"

admin() { if [ -n "${LOLIGO_LONG:-}" ]; then timeout $((30 * PATIENCE)) ceph "$@"; else our ceph "$@"; fi; }
tool() { our objectstore-tool --data-path "$D/osd/ceph-$1" "${@:2}"; }
soon() { wait_until $((60 * PATIENCE)) "$@"; }
is_clean() { our ceph pg "$1" query 2>/dev/null | grep -q '"state": "active+clean"'; }
has_unfound() { our ceph pg "$1" list_unfound 2>/dev/null | grep -q '"num_unfound": 1'; }
start() { daemon "osd.$1" && wait_for_osds "osd.$1"; }
kill_osd() { stop KILL "osd.$1" && our ceph osd down "$1" 2>/dev/null; }
# one_pg POOL OSD OSD: a pool of one PG on these OSDs; prints the PG.
one_pg() {
  local pg
  our ceph osd pool create "$1" 1 --size 2 --autoscale-mode off 2>/dev/null
  pg=$(our ceph osd map "$1" x -f json | jq -r .pgid)
  our ceph osd pg-upmap "$pg" "$2" "$3" 2>/dev/null
  soon "pg $pg is not on osd.$2 and osd.$3" is_on "$pg" "[$2,$3]"
  echo "$pg"
}
is_on() { is_clean "$1" && [ "$(our ceph pg "$1" query | jq -c .acting)" = "$2" ]; }
holds() { our rados -p "$1" "${@:4}" get "$2" - | cmp - "$3"; }
# flip FILE OFFSET
flip() { printf '\377' | dd of="$1" bs=1 seek="$2" conv=notrunc status=none; }

cluster_up --osds 4
our ceph osd set-require-min-compat-client luminous 2>/dev/null
saved=$(one_pg saved 0 1)
lost=$(one_pg lost 0 1)
{ echo "the bad sector"; head -c 100000 /dev/urandom; } >"$T/victim"
head -c 6M /dev/urandom >"$T/large"
echo old >"$T/old"
our rados -p saved put victim "$T/victim"
our rados -p saved put large "$T/old"
our rados -p saved mksnap before >/dev/null
our rados -p saved put large "$T/large"
our rados -p saved setomapval large key value
our rados -p lost put gone "$T/old"

say "bench"
used() { our ceph daemon "$D/run/osd.2.asok" perf dump | jq .osd.stat_bytes_used; }
same "$(admin tell osd.2 bench 33554432 4194304 | jq -c '[.bytes_written, .blocksize, .iops > 0]')" "[33554432,4194304,true]"
same "$(admin tell osd.2 bench 409600 4096 65536 4 | jq .bytes_written)" 409600
expect_fail 22 "greater than 409600000 for a block size of 4 KiB, assuming 100 IOPS, for 1000 s" \
  eval 'our ceph tell osd.2 config set osd_bench_duration 1000 >/dev/null && admin tell osd.2 bench 1073741824 4096'
expect_fail 28 "half of the free" admin tell osd.2 bench
is_freed() { (($(used) < 24 << 20)); }
soon "bench leaves its objects behind" is_freed

say "the tool refuses a running OSD, and reads a stopped one"
expect_fail 1 "runs: stop it first" tool 0 --op list-pgs
expect_fail 1 "runs: stop it first" tool 0 --op remove --pgid "$saved" --force
kill_osd 1
stop TERM osd.0
same "$(tool 0 --op list-pgs | xargs)" "$saved $lost"
same "$(tool 0 --op list --pgid "$saved" | jq -r '.[1].oid' | sort | xargs)" "large large victim"
same "$(tool 0 --op info --pgid "$saved" | jq .stats.num_objects)" 3
expect_fail 1 "Found 2 objects" tool 0 large get-bytes
tool 0 --head large get-bytes | cmp - "$T/large"
tool 0 "$(tool 0 --op list large | head -1)" get-bytes | cmp - "$T/old"
expect_fail 1 "Clones are present" tool 0 --head large remove

say "and changes one"
ln -s "$LOLIGO" "$T/ceph-objectstore-tool"
"$T/ceph-objectstore-tool" --data-path "$D/osd/ceph-1" victim set-bytes "$T/old"
tool 1 victim get-bytes | cmp - "$T/old"
tool 1 victim remove >/dev/null
expect_fail 1 "No object id" tool 1 victim get-bytes
expect_fail 1 "must use --force" tool 1 --op remove --pgid "$saved"
tool 1 --op export-remove --pgid "$saved" --file "$T/removed" >/dev/null 2>&1
same "$(tool 1 --op list-pgs)" "$lost"

say "an export leaves damage out only when asked"
grep -abo "the bad sector" <(head -c 64M "$D/osd/ceph-0/block") | cut -d: -f1 | while read -r at; do
  flip "$D/osd/ceph-0/block" "$at"
done
expect_fail 1 "victim.* is damaged" tool 0 --op export --pgid "$saved" --file "$T/export"
same "$(find "$T" -name export -o -name '.loligo-partial-*')" "" "what a failed export leaves"
tool 0 --op export --pgid "$saved" --file "$T/export" --skip-damaged 2>/dev/null
same "$(stat -c %a "$T/export")" 600
expect_fail 1 "exists" tool 0 --op export --pgid "$saved" --file "$T/export" --skip-damaged

say "a bad file, or a crash in an import, leaves no PG"
stop TERM osd.2
expect_fail 1 "it is cut" tool 2 --op import --file <(head -c 5500000 "$T/export")
expect_fail 1 "no export of loligo" tool 2 --op import --file "$T/victim"
cp "$T/export" "$T/damaged"
head -c 64 /dev/zero | dd of="$T/damaged" bs=1 seek=5500000 conv=notrunc status=none
expect_fail 1 "it is damaged" tool 2 --op import --file "$T/damaged"
expect_fail 1 "not found" tool 2 --op info --pgid "$saved"
mkfifo "$T/pipe"
"$LOLIGO" objectstore-tool --data-path "$D/osd/ceph-2" --op import --file "$T/pipe" >/dev/null &
exec 3>"$T/pipe"
head -c 6000000 "$T/export" >&3
kill -9 $!
wait $! 2>/dev/null || :
exec 3>&-
same "$(tool 2 --op list-pgs)" "" "the PGs after a crash in an import"
start 2
stop TERM osd.2
expect_fail 1 "not found" tool 2 --op info --pgid "$saved"

say "the PG serves again from its export"
tool 2 --op import <"$T/export" >/dev/null
expect_fail 1 "already exists" tool 2 --op import --file "$T/export"
start 2
for osd in 0 1; do our ceph osd out $osd 2>/dev/null; done
our ceph osd lost 0 --yes-i-really-mean-it 2>/dev/null
soon "the damaged object is not unfound" has_unfound "$saved"
holds saved large "$T/large"
our rados -p saved -s before get large "$T/got" >/dev/null && cmp "$T/got" "$T/old"
our rados -p saved getomapval large key | grep -q value

say "the unfound object is given up when no OSD may have it"
same "$(admin pg "$saved" list_unfound | jq -c '[.objects[].oid.oid, .might_have_unfound]')" \
  '["victim",[{"osd":"1","status":"osd is down"}]]'
expect_fail 22 "haven't probed all sources" admin pg "$saved" mark_unfound_lost delete
our ceph osd lost 1 --yes-i-really-mean-it 2>/dev/null
all_probed() { [ "$(our ceph pg "$saved" list_unfound | jq -c .might_have_unfound)" = "[]" ]; }
soon "osd.1 still counts" all_probed
expect_fail 0 "pg has 1 objects unfound and apparently lost marking" admin pg "$saved" mark_unfound_lost delete
expect_fail 0 "pg has no unfound objects" admin pg "$saved" mark_unfound_lost revert
expect_fail 1 "No such file" our rados -p saved stat victim
soon "the PG is not clean" is_clean "$saved"

say "a lost PG is created anew, and a client that waited for it goes on"
our rados -p lost stat gone >"$T/stat" 2>&1 &
client=$!
our ceph osd set noout 2>/dev/null
expect_fail 1 "yes-i-really-mean-it" admin osd force-create-pg "$lost"
! has_ended $client || die "a lost object was answered: $(cat "$T/stat")"
expect_fail 0 "now creating, ok" admin osd force-create-pg "$lost" --yes-i-really-mean-it
wait $client || grep -q "No such file" "$T/stat" || die "the client that waited: $(cat "$T/stat")"
our rados -p lost put new "$T/victim"

say "an old copy that returns changes nothing"
start 0
our ceph osd in 0 2>/dev/null
our ceph osd pg-upmap "$lost" 0 2 2>/dev/null
soon "osd.0 does not lead" is_on "$lost" "[0,2]"
same "$(our rados -p lost ls)" new
holds lost new "$T/victim"
say ok
