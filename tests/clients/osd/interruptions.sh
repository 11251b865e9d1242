#!/usr/bin/env bash
# OSDs and objectstore-tool are killed in the middle of commands that overwrite or delete. Each object is the old or
# the new one, its neighbours are whole, and the command ends or can be repeated. A stopped replica holds a change
# halfway: its primary has made it, and nobody has had an answer.
# limit-seconds: 600
# loligo-only
# shellcheck source=tests/clients/mon/support/lib.sh
. "$(dirname "$0")/../mon/support/lib.sh"

soon() { wait_until $((60 * PATIENCE)) "$@"; }
quietly() { our ceph "$@" 2>"$T/said" || die "ceph $*: $(cat "$T/said")"; }
tool() { our objectstore-tool --data-path "$D/osd/ceph-$1" "${@:2}"; }
query() { timeout 5 "$LOLIGO" ceph pg "$1" query 2>/dev/null | jq -c "$2"; }
answers() { [ "$(query "$1" "$2")" = "$3" ]; }
is_clean() { answers "$1" .state '"active+clean"'; }
holds() { our rados -p "$1" get "$2" - | cmp -s - "$T/$3"; }
must_hold() { holds "$@" || die "$1/$2 is not $3"; }
start() {
  local osd
  for osd in "$@"; do daemon "osd.$osd"; done
  wait_for_osds "${@/#/osd.}"
}
crash() {
  stop KILL "${@/#/osd.}"
  quietly osd down "$@"
}
freeze() { kill -STOP "$(cat "$D/run/osd.$1.pid")"; }
pg_of() { our ceph osd map "$1" x -f json | jq -r .pgid; }
# one_pg POOL OSD...: a pool of one PG on these OSDs; prints the PG.
one_pg() {
  local pg
  quietly osd pool create "$1" 1 --autoscale-mode off
  quietly osd pool set "$1" size $(($# - 1)) --yes-i-really-mean-it
  quietly osd pool set "$1" min_size 1
  pg=$(pg_of "$1")
  quietly osd pg-upmap "$pg" "${@:2}"
  soon "pg $pg is not on its OSDs" answers "$pg" '[.state, .acting]' "[\"active+clean\",[$(IFS=, && echo "${*:2}")]]"
  echo "$pg"
}
# fill POOL FILE NAME...
fill() {
  local name
  for name in "${@:3}"; do our rados -p "$1" put "$name" "$T/$2"; done
}
has_changed() { answers "$1" "[.info.last_update != $2, .acting]" '[true,[0,1]]'; }
# interrupt POOL ARGUMENT...: kills a command, and the pool's OSDs 0 and 1, between its first change and the answer.
interrupt() {
  local pg before command
  pg=$(pg_of "$1")
  soon "pg $pg is not active" answers "$pg" '[(.state | startswith("active")), .acting]' '[true,[0,1]]'
  # A primary writes only when its replica has promised space, which a stopped one cannot do.
  fill "$1" new primer
  before=$(query "$pg" .info.last_update)
  freeze 1
  "$LOLIGO" "${@:2}" >/dev/null 2>&1 &
  command=$!
  soon "${*:2} changes nothing" has_changed "$pg" "$before"
  kill -9 "$command" 2>/dev/null || :
  wait "$command" 2>/dev/null || :
  crash 0 1
  start 0 1
}
# killed_at SYSCALLS N ARGUMENT...: runs a command, and kills it before one of its threads makes the Nth such call.
killed_at() { strace -f -o /dev/null -e "trace=$1" -e "inject=$1:signal=KILL:when=$2" "$LOLIGO" "${@:3}"; }
# is_either POOL OBJECT FILE FILE
is_either() { holds "$1" "$2" "$3" || must_hold "$1" "$2" "$4"; }
is_absent() { expect_fail 1 "No such file" our rados -p "$1" stat "$2"; }
is_whole_or_absent() { holds "$@" 2>/dev/null || is_absent "$1" "$2"; }

cluster_up --osds 3
quietly osd set-require-min-compat-client luminous
quietly osd set noout
quietly config set mon mon_allow_pool_delete true
quietly config set mon mon_allow_pool_size_one true
head -c 300K /dev/urandom >"$T/old"
head -c 400K /dev/urandom >"$T/new"
head -c 9M /dev/urandom >"$T/large"
kept=$(one_pg neighbour 0 1)
fill neighbour large object
one_pg target 0 1 >/dev/null
one_pg source 2 >/dev/null

say "rados cp and cppool"
fill source new a b
fill target old a b
interrupt target rados -p source cp a --target-pool target
is_either target a old new
interrupt target rados cppool source target
for name in a b; do is_either target $name old new; done
our rados cppool source target >/dev/null 2>&1
for name in a b; do must_hold target $name new; done

say "a copy whose source goes away meanwhile"
fill target old a
freeze 2
our rados -p source cp a --target-pool target 2>"$T/copy" &
command=$!
is_copying() { our ceph daemon "$D/run/osd.0.asok" dump_ops_in_flight | grep -q copy-from; }
soon "the copy does not begin" is_copying
quietly osd pool rm source source --yes-i-really-really-mean-it
! wait $command || die "a copy without a source has succeeded"
grep -q "No such file" "$T/copy" || die "the copy said: $(cat "$T/copy")"
crash 2
start 2
must_hold target a old

say "rados rollback, rm and purge"
our rados -p target mksnap before >/dev/null
fill target new a c d
interrupt target rados -p target rollback a before
is_either target a new old
our rados -p target rollback a before >/dev/null
must_hold target a old
interrupt target rados -p target rm a b
is_whole_or_absent target a old
must_hold target b new
interrupt target rados purge target --yes-i-really-really-mean-it
is_whole_or_absent target b new
for name in c d; do is_whole_or_absent target $name new; done
our rados purge target --yes-i-really-really-mean-it >/dev/null
for name in a b c d; do is_absent target $name; done
our rados -p target -s before get a "$T/got" >/dev/null
cmp "$T/got" "$T/old"

say "pg repair, while it replaces the primary's bad copies"
damaged=$(one_pg damaged 0 1 2)
fill damaged old bad{1..4} good
stop TERM osd.0
for name in bad{1..4}; do tool 0 --pgid "$damaged" "$name" set-bytes "$T/new"; done
start 0
soon "the PG is not clean" is_clean "$damaged"
our ceph tell osd.0 config set osd_scrub_chunk_max 1 >/dev/null
our ceph tell osd.0 config set osd_scrub_sleep 3 >/dev/null
soon "the manager takes no repair" our ceph pg repair "$damaged" 2>/dev/null
has_repaired() { grep -q "$damaged shard 0 soid" "$D"/log/*.log; }
soon "the repair finds nothing" has_repaired
answers "$damaged" '.state | test("repair")' true || die "the repair has ended: $(query "$damaged" .state)"
crash 0
for name in bad{1..4} good; do must_hold damaged "$name" old; done
start 0
soon "the PG is not active" answers "$damaged" '[(.state | test("active.clean")), .acting]' '[true,[0,1,2]]'
stamp=$(query "$damaged" .info.stats.last_deep_scrub_stamp)
soon "the manager takes no repair" our ceph pg repair "$damaged" 2>/dev/null
soon "the repair does not end" \
  answers "$damaged" "[.state, .info.stats.last_deep_scrub_stamp > $stamp]" '["active+clean",true]'
stop TERM osd.0
for name in bad{1..4} good; do tool 0 --pgid "$damaged" "$name" get-bytes | cmp - "$T/old"; done
start 0

say "osd pool rm"
doomed=$(one_pg doomed 0)
our rados -p doomed bench 60 write -b 4096 --max-objects 300 --no-cleanup >/dev/null
our ceph tell osd.0 config set osd_delete_sleep 600 >/dev/null
quietly osd pool rm doomed doomed --yes-i-really-really-mean-it
epoch=$(our ceph osd dump -f json | jq .epoch)
status() { our ceph daemon "$D/run/osd.0.asok" status | jq -e "$1" >/dev/null; }
soon "the OSD does not hear of it" status ".newest_map >= $epoch"
# The answer to this write shows that the removal's first step is durable, too.
fill target old marker
crash 0
left=$(tool 0 --op list --pgid "$doomed" | wc -l)
((0 < left && left < 300)) || die "the removal is not halfway: $left objects"
start 0
soon "the removal does not end" status ".num_pgs == 3"
stop TERM osd.0
! tool 0 --op list-pgs | grep -qxF "$doomed" || die "the pool's PG stays"

say "objectstore-tool"
# survives CHECK ARGUMENT...: on copies of osd.0, kills the tool before each of its writes and syncs in turn.
survives() {
  local calls step status kills=0
  for calls in write pwrite64,pwritev,pwritev2 fsync,fdatasync rename,renameat,renameat2; do
    for ((step = 1; ; step += 1 + step / 4)); do
      rm -rf "$D/osd/ceph-copy" "$T/export"
      cp -a --sparse=always "$D/osd/ceph-0" "$D/osd/ceph-copy"
      status=0
      { killed_at "$calls" $step objectstore-tool --data-path "$D/osd/ceph-copy" "${@:2}"; } >"$T/said" 2>&1 || status=$?
      [ $status != 0 ] || break
      same $status 137 "$(cat "$T/said")"
      kills=$((kills + 1))
      "$1"
    done
  done
  ((kills > 2)) || die "${*:2} was killed only $kills times"
}
stores() { tool copy --pgid "$1" "$2" get-bytes 2>/dev/null | cmp -s - "$T/$3"; }
has_pg() { tool copy --op list-pgs | grep -qxF "$1"; }
has_neighbours() {
  tool copy --op fsck >/dev/null
  stores "$damaged" good old || die "another PG is damaged"
}
is_old_or_new() {
  has_neighbours
  stores "$kept" object large || stores "$kept" object new || die "a mixed object"
}
is_object_whole_or_gone() {
  has_neighbours
  stores "$kept" object large || same "$(tool copy --op list --pgid "$kept")" ""
}
is_pg_whole_or_gone() {
  has_neighbours
  stores "$kept" object large || ! has_pg "$kept" || die "a part of a PG"
}
is_stored_or_exported() {
  is_pg_whole_or_gone
  has_pg "$kept" || tool copy --op import --file "$T/export" >/dev/null
  stores "$kept" object large || die "the PG is lost"
}
survives is_old_or_new --pgid "$kept" object set-bytes "$T/new"
survives is_object_whole_or_gone --pgid "$kept" object remove
survives is_pg_whole_or_gone --op remove --pgid "$kept" --force
survives is_stored_or_exported --op export-remove --pgid "$kept" --file "$T/export"
expect_fail 1 "Is a directory" tool 0 --pgid "$kept" object set-bytes "$T"
tool 0 --op export-remove --pgid "$kept" --file "$T/saved" >/dev/null 2>&1
survives is_pg_whole_or_gone --op import --file "$T/saved"
tool 0 --op import --file "$T/saved" >/dev/null

say "objectstore-tool --op repair, of a wiped journal"
can_be_repaired() {
  tool copy --op repair --force >/dev/null 2>&1
  has_neighbours
  stores "$kept" object large || die "the object is damaged"
}
journal=$D/osd/ceph-0/journal
mv "$journal" "$T/journal"
truncate -r "$T/journal" "$journal"
survives can_be_repaired --op repair --force
mv "$T/journal" "$journal"
rm -rf "$D/osd/ceph-copy"
start 0

say "pg mark_unfound_lost"
lost=$(one_pg lost 2)
fill lost old object
unfound=$(one_pg unfound 0 1 2)
fill unfound old changed{1..3} untouched
crash 0 1
fill unfound new changed{1..3}
quietly osd set norecover
start 0 1
soon "the PG does not peer" answers "$unfound" '[(.state | startswith("active")), .acting]' '[true,[0,1,2]]'
crash 2
quietly osd lost 2 --yes-i-really-mean-it
quietly osd unset norecover
has_unfound() { [ "$(our ceph pg "$unfound" list_unfound 2>/dev/null | jq .num_unfound)" = "$1" ]; }
soon "no object is unfound" has_unfound 3
interrupt unfound ceph pg "$unfound" mark_unfound_lost revert
soon "the command cannot be repeated" our ceph pg "$unfound" mark_unfound_lost revert >/dev/null 2>&1
for name in changed{1..3} untouched; do must_hold unfound "$name" old; done

say "osd force-create-pg"
quietly osd out 2
quietly osd pg-upmap "$lost" 0
freeze 0
quietly osd force-create-pg "$lost" --yes-i-really-mean-it
stop KILL mon.a osd.0
daemon mon.a
start 0
soon "the PG is not created" is_clean "$lost"
same "$(our rados -p lost ls)" ""
fill lost new later

say "a restart does not create the PG once more"
stop KILL mon.a osd.0
daemon mon.a
start 0
must_hold lost later new
must_hold neighbour object large

say "mon rebuild"
quietly config-key set marker only-in-the-former-store
our down --dir "$D" >/dev/null
# A look at a store changes its header, so a marker tells the former one from new ones.
has_former_store() { grep -rqaF only-in-the-former-store "$D/mon"; }
has_former_store || die "the store has no marker"
for calls in rename,renameat,renameat2 fsync,fdatasync; do
  for ((step = 1; ; step++)); do
    status=0
    { killed_at "$calls" $step mon rebuild --dir "$D" --set-aside; } >"$T/said" 2>&1 || status=$?
    has_former_store || die "the former store is gone"
    [ $status != 0 ] || break
    same $status 137 "$(cat "$T/said")"
  done
  ((step > 1)) || die "the rebuild was not killed at $calls"
done
daemon mon.a
start 0 1
must_hold neighbour object large
say ok
