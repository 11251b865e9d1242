#!/usr/bin/env bash
# Damage in a 4+2 pool: a wrong byte with a right checksum in each shard, rot in two and in three, and a shard that is
# lost or moved by objectstore-tool. Deep scrub names the shard, repair mends it, and rotten bytes are never served.
# limit-seconds: 600
# loligo-only
# shellcheck source=tests/clients/erasure/support/lib.sh
. "$(dirname "$0")/support/lib.sh"
FLIP=$(dirname "$0")/../osd/support/flip_bits.py
SHARDS=(0 1 2 3 4 5)

cluster_up --osds 6
coded_pool coded 1 k=4 m=2
allow_overwrites coded
ceph osd pool set coded min_size 4 2>/dev/null
read -ra OSD < <(ceph osd map coded any -f json | jq -r '.up | join(" ")')
PG=$(ceph osd map coded any -f json | jq -r .pgid)

# The object is changed in place, so no digest of the whole can vouch for it.
put() {
  head -c 100001 /dev/urandom >"$T/$1"
  head -c 5000 /dev/urandom | our rados -p coded put "$1" -
  our rados -p coded put "$1" "$T/$1" --offset 0
}
is_served() { our rados -p coded get "$1" - | cmp - "$T/$1" || die "$1 is not read as it was written"; }
shard() { store "${OSD[$1]}" --pgid "${PG}s$1" "${@:2}"; }
stop_all() { stop_osds TERM "${OSD[@]}"; }
is_active_pg() { ceph pg "$PG" query 2>/dev/null | grep -q '"state": "active+clean'; }
start_all() { start_osds "${OSD[@]}"; wait_until $((60 * PATIENCE)) "the PG does not peer" is_active_pg; }
# As `name:shard,shard name:shard`.
blamed() {
  our rados list-inconsistent-obj "$PG" | jq -r '[.inconsistents[]
    | "\(.object.name):\([.shards[] | select(.errors != []).shard] | sort | join(","))"] | sort | join(" ")'
}

say "a wrong byte with a right checksum, in each shard of another object"
for s in "${SHARDS[@]}"; do put "wrong$s"; done
stop_all
for s in "${SHARDS[@]}"; do
  shard "$s" "wrong$s" get-bytes "$T/right$s"
  { head -c 20000 "$T/right$s"; tail -c +20001 "$T/right$s" | head -c 1 | tr '\0-\377' '\1-\377\0'; tail -c +20002 "$T/right$s"; } |
    shard "$s" "wrong$s" set-bytes -
done
start_all
order deep-scrub "$PG" active+clean+inconsistent
same "$(blamed)" "wrong0:0 wrong1:1 wrong2:2 wrong3:3 wrong4:4 wrong5:5" "the shards that are blamed"
order repair "$PG" active+clean
for s in "${SHARDS[@]}"; do is_served "wrong$s"; done
stop_all
for s in "${SHARDS[@]}"; do shard "$s" "wrong$s" get-bytes - | cmp - "$T/right$s" || die "shard $s is not repaired"; done

say "rot in two shards of a stripe, and in three"
start_all
# Each chunk of the first stripe begins with a marker. Three equal chunks and one of zeros have the same as their XOR, so
# the first parity has it, too.
put_marked() {
  { for _ in 0 1 2; do printf '%-4096s' "marker:$1:"; done; head -c 4096 /dev/zero; head -c 200000 /dev/urandom; } >"$T/$1"
  our rados -p coded put "$1" "$T/$1"
}
rot() { local s; for s in "${@:2}"; do /usr/bin/python3 "$FLIP" "$D/osd/ceph-${OSD[$s]}/block" "marker:$1:"; done; }
for name in read mixed unread three; do put_marked $name; done
stop_all
rot read 0 1
rot mixed 2 4
rot unread 1 4
rot three 0 1 2
start_all
is_served read
is_served mixed
# The read waits for the object to be found.
same "$(timeout 5 "$LOLIGO" rados -p coded get three - 2>/dev/null | wc -c)" 0 "bytes that were served of a lost stripe"
same "$(ceph pg "$PG" list_unfound | jq -r '.objects[].oid.oid')" three "the unfound object"
ceph pg "$PG" mark_unfound_lost delete >/dev/null 2>&1
expect_fail 1 "No such file" our rados -p coded stat three
order deep-scrub "$PG" active+clean+inconsistent
[[ $(blamed) == *unread:1,4* ]] || die "the shards that are blamed: $(blamed)"
order repair "$PG" active+clean
order deep-scrub "$PG" active+clean

say "a shard of an object is removed"
stop_all
shard 3 wrong0 remove --force >/dev/null
start_all
is_served wrong0
order repair "$PG" active+clean

say "three shards of the PG are lost, and the export of one brings it back"
stop_all
shard 1 --op export-remove --file "$T/export" >/dev/null 2>&1
for s in 0 5; do shard $s --op remove --force >/dev/null; done
start_osds "${OSD[@]}"
is_stuck() { [[ $(pg_field "$PG" state) =~ incomplete|down|unfound ]]; }
wait_until $((60 * PATIENCE)) "the PG serves with three shards" is_stuck
stop_all
for s in 0 1 5; do store "${OSD[$s]}" --pgid "${PG}s$s" --op remove --force >/dev/null 2>&1 || :; done
expect_fail 1 "holds pg ${PG}s1" store "${OSD[1]}" --op import --pgid "${PG}s2" --file "$T/export"
store "${OSD[1]}" --op import --file "$T/export" >/dev/null
start_osds "${OSD[@]}"
wait_for_clean
scrub_pool coded
for name in wrong{0..5} read mixed unread; do is_served "$name"; done
say ok
