#!/usr/bin/env bash
# Bits flip in one and in two of three copies. All are found, all that can be are repaired, and no bad byte is
# served. The short form flips them in objects' data; the long form also in the index and the journal.
# limit-seconds: 600
# loligo-only
# shellcheck source=tests/clients/mon/support/lib.sh
. "$(dirname "$0")/../mon/support/lib.sh"
FLIP=$(dirname "$0")/support/flip_bits.py

cluster_up --osds 3
our ceph osd pool create p 1 --autoscale-mode off 2>/dev/null
read -r PG FIRST SECOND THIRD < <(our ceph osd map p any -f json | json 'd["pgid"], *d["up"]')

# An object has its name as a marker in the middle of its data.
put() {
  { head -c 700000 /dev/urandom; echo "marker:$1:"; head -c 1000 /dev/urandom; } >"$T/$1"
  our rados -p p put "$1" "$T/$1"
}
is_served() { our rados -p p get "$1" - | cmp - "$T/$1" || die "$1 is not read as it was written"; }
# flip FILE TEXT NTH OSD...: NTH may be empty, for all places.
flip() { local osd; for osd in "${@:4}"; do /usr/bin/python3 "$FLIP" "$D/osd/ceph-$osd/$1" "$2" ${3:+"$3"}; done; }
flip_nothing() { local osd; for osd in 0 1 2; do flip block "$1" none $osd 2>/dev/null || return; done; }
pg_stat() { our ceph pg ls-by-pool p -f json | json "d['pg_stats'][0]$1"; }
is_in_state() { [ "$(pg_stat '["state"]')" = "$1" ]; }
wait_for_state() { wait_until $((60 * PATIENCE)) "the PG is not $1" is_in_state "$1"; }
has_health() { our ceph health detail | grep -q "$1"; }
wait_for_health() { wait_until $((60 * PATIENCE)) "health does not say $1" has_health "$1"; }
has_logged() { our ceph log last 1000 debug | grep -qE "$1"; }
wait_for_line() { wait_until $((60 * PATIENCE)) "the cluster log lacks '$1'" has_logged "$1"; }
stop_osds() { stop "$1" osd.0 osd.1 osd.2; }
is_peered() { our ceph pg "$PG" query 2>/dev/null | grep -q '"state": "active+clean'; }
start_osds() {
  local osd
  # The journal of this one is never cut. Two OSDs that have lost writes would serve without it.
  daemon "osd.$THIRD"
  wait_for_osds "osd.$THIRD"
  for osd in "$FIRST" "$SECOND"; do daemon "osd.$osd"; done
  wait_for_osds osd.{0,1,2}
  wait_until $((60 * PATIENCE)) "the PG does not peer" is_peered
}
has_new_stamp() { [ "$(pg_stat '["last_deep_scrub_stamp"]')" != "$1" ]; }
# order deep-scrub|repair STATE: the PG ends in that state.
order() {
  local before
  before=$(pg_stat '["last_deep_scrub_stamp"]')
  wait_until $((60 * PATIENCE)) "the manager takes no $1" our ceph pg "$1" "$PG" 2>/dev/null
  wait_until $((60 * PATIENCE)) "the $1 does not end" has_new_stamp "$before"
  wait_for_state "$2"
}
damaged() {
  json '*((i["object"]["name"], [s["osd"] for s in i["shards"] if s["errors"] == ["read_error"]]) for i in d["inconsistents"])'
}
sorted() { json "sorted(d)" <<<"[$1]"; }

say "data: a deep scrub finds and lists it"
for name in one two read whole; do put $name; done
stop_osds TERM
flip block marker:one: '' "$THIRD"
flip block marker:two: '' "$FIRST" "$THIRD"
flip block marker:read: '' "$FIRST" "$SECOND"
start_osds
is_served read
wait_for_line "shard $SECOND soid .*:read:head : repaired"
order deep-scrub active+clean+inconsistent
wait_for_health 'OSD_SCRUB_ERRORS: 3 scrub errors'
has_health PG_DAMAGED || die "$(our ceph health detail)"
same "$(our rados list-inconsistent-pg p)" "[\"$PG\"]"
listed=$(our rados list-inconsistent-obj "$PG" --format json-pretty)
same "$(damaged <<<"$listed")" "('one', [$THIRD]) ('two', $(sorted "$FIRST, $THIRD"))"
same "$(timeout $((30 * PATIENCE)) rados list-inconsistent-obj "$PG" --format json-pretty)" "$listed" "stock's list"
same "$(our rados list-inconsistent-snapset "$PG" | json 'd["inconsistents"]')" "[]"

say "a repair replaces the bad copies, and they are counted"
our ceph config set mon mon_osd_warn_num_repaired 1
order repair active+clean
wait_for_line "$PG repair 3 errors, 3 fixed"
for name in one two read whole; do is_served $name; done
wait_for_health 'Too many repaired reads on 2 OSDs'
has_health "osd.$THIRD had 2 reads repaired" || die "$(our ceph health detail)"
our ceph tell "osd.$THIRD" clear_shards_repaired
wait_for_health 'Too many repaired reads on 1 OSDs'
same "$(pg_stat '["stat_sum"]["num_objects_repaired"]')" 5
[ -n "${LOLIGO_LONG:-}" ] || { say ok; exit; }

say "a scheduled scrub repairs by itself, and leaves an object without a good copy"
for name in scheduled all; do put $name; done
stop_osds TERM
flip block marker:scheduled: '' "$SECOND" "$THIRD"
flip block marker:all: '' 0 1 2
start_osds
same "$(our ceph pg "$PG" query | json 'd["info"]["stats"]["stat_sum"]["num_objects_repaired"]')" 5 "repairs after a restart"
our ceph osd set noscrub 2>/dev/null
our ceph config set osd osd_scrub_load_threshold 1000
for option in deep_scrub_interval scrub_min_interval; do our ceph osd pool set p $option 1 2>/dev/null; done
wait_for_line "$PG deep-scrub 5 errors, 2 fixed"
our ceph osd set nodeep-scrub 2>/dev/null
wait_for_health PG_NOT_DEEP_SCRUBBED
order repair active+clean+inconsistent+failed_repair
same "$(our rados list-inconsistent-obj "$PG" | damaged)" "('all', [0, 1, 2])"
is_served scheduled
put all
order deep-scrub active+clean

say "index: the store repairs a page from its second copy"
# Large enough for the marker's page to hold nothing that changes later.
omap() {
  timeout $((30 * PATIENCE)) /usr/bin/python3 - "$@" <<'PYTHON'
import sys, rados
action, name = sys.argv[1:]
pairs = {f"{n:03}": (f"marker:{name}:" if n == 150 else "").encode().ljust(400, b".") for n in range(300)}
with rados.Rados(conffile="") as cluster, cluster.open_ioctx("p") as pool:
    if action == "write":
        with rados.WriteOpCtx() as op:
            pool.set_omap(op, tuple(pairs), tuple(pairs.values()))
            pool.operate_write_op(op, name)
    else:
        with rados.ReadOpCtx() as op:
            found, _ = pool.get_omap_vals(op, "", "", 1000)
            pool.operate_read_op(op, name)
            assert dict(found) == pairs, f"the omap of {name} is not read as it was written"
PYTHON
}
# Freed space brings a checkpoint. Once the last marker is in the index, the checkpoint of the others has ended.
for names in "index-one index-two" index-last; do
  for name in $names; do omap write "$name"; done
  head -c 8M /dev/urandom | our rados -p p put filler -
  our rados -p p rm filler
  wait_until $((60 * PATIENCE)) "no checkpoint is made" flip_nothing "marker:$name:"
done
stop_osds TERM
# Only a page's first copy has the text: the bits of its mirror are inverted.
flip block marker:index-one: '' "$FIRST"
flip block marker:index-two: '' "$SECOND" "$THIRD"
start_osds
order deep-scrub active+clean
for osd in 0 1 2; do wait_for_line "osd.$osd repaired 1 damaged pages"; done
for name in index-one index-two; do omap read $name; done
our ceph config set osd osd_deep_scrub_large_omap_object_key_threshold 299
has_large_omaps() { order deep-scrub active+clean; has_health '3 large omap objects'; }
wait_until 10 "large omaps do not warn" has_large_omaps

say "journal: the OSD does not start; once the journal is cut, its peers restore the rest"
damage_journal() {
  local name=$1 osd
  echo "marker:$name:" >"$T/$name"
  for object in "$name" "$name-later"; do our rados -p p put "$object" "$T/$name"; done
  cp "$T/$name" "$T/$name-later"
  stop_osds KILL
  flip journal "marker:$name:" 0 "${@:2}"
  for osd in "${@:2}"; do
    expect_fail 1 journal daemon "osd.$osd" -f
    our objectstore-tool --data-path "$D/osd/ceph-$osd" --op repair --force
  done
  start_osds
  is_served "$name"
  is_served "$name-later"
  order deep-scrub active+clean
}
damage_journal journal-one "$FIRST"
damage_journal journal-two "$FIRST" "$SECOND"
say ok
