#!/usr/bin/env bash
# The read balancer on a running cluster: primaries even out, data stays readable, and PGs still merge.
# loligo-only
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"

trap '"$LOLIGO" down --dir "$T/c" >/dev/null 2>&1; rm -rf "$T"' EXIT
"$LOLIGO" up --dir "$T/c" >/dev/null
export CEPH_CONF=$T/c/ceph.conf
ceph() { "$LOLIGO" ceph "$@"; }
pgs() { ceph pg ls-by-pool p -f json | json "$1"; }
is_clean() { [ "$(pgs "[pg['state'] for pg in d['pg_stats']] == $1 * ['active+clean']")" = True ]; }
is_even() { [ "$(pgs 'sorted(pg["acting_primary"] for pg in d["pg_stats"]) == sorted(6 * [0, 1, 2])')" = True ]; }
verify() { "$@" export --no-progress p/image - | cmp - "$T/data"; }
# Makes osd.0 the primary of every PG.
skew() {
  for pg in $(pgs '*(pg["pgid"] for pg in d["pg_stats"] if pg["acting_primary"] != 0)'); do
    ceph osd pg-upmap-primary "$pg" 0 2>/dev/null
  done
}

ceph osd pool create p 18 18 --autoscale-mode off
head -c 4M /dev/urandom >"$T/data"
"$LOLIGO" rbd import --no-progress --object-size 64K "$T/data" p/image
wait_until $((40 * PATIENCE)) "the pool is not clean" is_clean 18
expect_fail 1 "luminous < reef" ceph balancer mode read
ceph osd set-require-min-compat-client reef
ceph balancer mode read
skew
same "$(ceph balancer eval p | tail -1)" "read_balance_score 3.00 (1 is best)"

say "the balancer evens the primaries out"
ceph config set mgr mgr/balancer/sleep_interval 1
ceph balancer on
wait_until $((60 * PATIENCE)) "the primaries are uneven" is_even
ceph balancer off
verify "$LOLIGO" rbd

say "PGs with upmapped primaries merge"
skew
ceph osd pool set p pg_num 16
wait_until $((120 * PATIENCE)) "the PGs do not merge" is_clean 16

say "without the entries, a client of any release reads"
ceph osd rm-pg-upmap-primary-all
verify rbd
say ok
