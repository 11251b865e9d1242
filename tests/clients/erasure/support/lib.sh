# shellcheck shell=bash
# Erasure coded pools on a cluster of the script's own.
# shellcheck source=tests/clients/mon/support/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../mon/support/lib.sh"
SUPPORT=$(dirname "${BASH_SOURCE[0]}")

# Ours starts in a hundredth of the time. `rados` and `rbd` are stock's.
ceph() { our ceph "$@"; }
python() { timeout $((300 * PATIENCE)) /usr/bin/python3 -B "$SUPPORT/$1" "${@:2}"; }

# coded_pool NAME PGS SETTING...: a pool with a profile of its own, spread over OSDs.
coded_pool() {
  ceph osd erasure-code-profile set "$1" crush-failure-domain=osd "${@:3}"
  ceph osd pool create "$1" "$2" "$2" erasure "$1" --autoscale-mode off 2>/dev/null
  ceph osd pool application enable "$1" rbd 2>/dev/null
}
allow_overwrites() { ceph osd pool set "$1" allow_ec_overwrites true 2>/dev/null; }
header_pool() { ceph osd pool create rbd 4 --autoscale-mode off 2>/dev/null; our rbd pool init rbd; }

# All PGs are clean, by reports that are younger than the last start of their OSDs.
is_clean() {
  { ceph osd dump -f json && echo && ceph pg ls -f json; } 2>/dev/null | jq -es '
    (.[0].osds | map({key: "\(.osd)", value: .up_from}) | from_entries) as $since
    | (.[0].pools | map(.pg_num) | add) == (.[1].pg_stats | length) and (.[0].osds | all(.up == .in))
      and (.[1].pg_stats | all(.state == "active+clean" and .reported_epoch >= ([$since["\(.acting[])"]] | max)))
  ' >/dev/null 2>&1
}
wait_for_clean() { wait_until $((240 * PATIENCE)) "the PGs are not clean" is_clean; }
is_down() { ceph osd dump -f json | jq -e ".osds[] | select(.osd == $1).up == 0" >/dev/null; }
# stop_osds SIGNAL ID...
stop_osds() {
  local id ids=("${@:2}")
  stop "$1" "${ids[@]/#/osd.}"
  for id in "${ids[@]}"; do wait_until $((60 * PATIENCE)) "osd.$id is not marked down" is_down "$id"; done
}
start_osds() {
  local id
  for id in "$@"; do daemon "osd.$id"; done
  wait_for_osds "${@/#/osd.}"
}
# store ID WORD...: objectstore-tool on a stopped OSD.
store() { our objectstore-tool --data-path "$D/osd/ceph-$1" "${@:2}"; }

pg_field() { ceph pg ls -f json | jq -r ".pg_stats[] | select(.pgid == \"$1\").$2"; }
has_new_stamp() { [ "$(pg_field "$1" last_deep_scrub_stamp)" != "$2" ]; }
is_in_state() { [ "$(pg_field "$1" state)" = "$2" ]; }
# order deep-scrub|repair PG STATE: the PG ends in that state.
order() {
  local before
  before=$(pg_field "$2" last_deep_scrub_stamp)
  wait_until $((60 * PATIENCE)) "the manager takes no $1" ceph pg "$1" "$2" 2>/dev/null
  wait_until $((120 * PATIENCE)) "the $1 of $2 does not end" has_new_stamp "$2" "$before"
  wait_until $((60 * PATIENCE)) "$2 is not $3 after a $1" is_in_state "$2" "$3"
}
# scrub_pool POOL: a deep scrub finds nothing.
scrub_pool() {
  local pg
  for pg in $(ceph pg ls-by-pool "$1" -f json | jq -r '.pg_stats[].pgid'); do order deep-scrub "$pg" active+clean; done
}
pool_stat() { ceph df detail -f json | jq ".pools[] | select(.name == \"$1\").stats.$2"; }
pool_stat_is() { [ "$(pool_stat "$1" "$2")" = "$3" ]; }
