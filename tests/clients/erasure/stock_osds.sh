#!/usr/bin/env bash
# Stock OSDs serve an erasure coded pool that our monitors made: its creation, holes, backfill, scrub and repeering.
# limit-seconds: 400
# loligo-only
# needs-stock-daemons
# shellcheck source=tests/clients/erasure/support/lib.sh
. "$(dirname "$0")/support/lib.sh"
kill_osds() { local status=$?; set +e; cat "$T"/osd/*.pid | xargs -r kill -9 2>/dev/null; (exit $status); clean_up; }
trap kill_osds EXIT
is_served() { our rados -p coded get object - | cmp - "$T/object" || die "the object is not read as it was written"; }

"$LOLIGO" up --dir "$D" --no-osds >/dev/null
stock_osds "$T/osd" 0 1 2 3
coded_pool coded 4 k=2 m=1
wait_for_clean
head -c 9M /dev/urandom >"$T/object"
our rados -p coded put object "$T/object"
read -r PG PRIMARY < <(ceph osd map coded object -f json | jq -r '"\(.pgid) \(.up[0])"')

say "the primary dies, and its shard is made anew elsewhere"
kill -9 "$(cat "$T/osd/$PRIMARY.pid")"
wait_until $((60 * PATIENCE)) "osd.$PRIMARY is not marked down" is_down "$PRIMARY"
is_served
ceph osd out "$PRIMARY" 2>/dev/null
wait_for_clean

say "orders reach a primary at another position than the first"
ceph osd primary-affinity "osd.$(pg_field "$PG" 'up[0]')" 0 2>/dev/null
wait_for_clean
order deep-scrub "$PG" active+clean
ceph pg repeer "$PG"
is_served
wait_for_clean
say ok
