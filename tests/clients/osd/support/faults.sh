# shellcheck shell=bash
# Histories of faults, each on a cluster of its own: OSDs die, hang and get new disks, and epochs pass.
# shellcheck source=tests/clients/erasure/support/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../erasure/support/lib.sh"
OSD_SUPPORT=$(dirname "${BASH_SOURCE[0]}")

# A frozen daemon would not hear `loligo down`.
end_cluster() {
  local file
  for file in "$D"/run/*.pid; do
    if grep -qsF "$CEPH_CONF" "/proc/$(cat "$file" 2>/dev/null)/cmdline"; then kill -CONT "$(cat "$file")"; fi
  done
  "$LOLIGO" down --dir "$D" >/dev/null 2>&1
}
end_script() {
  local status=$? job
  set +e
  for job in $(jobs -p); do kill "$job"; done 2>/dev/null
  [ $status = 0 ] || timeout 10 "$LOLIGO" ceph pg ls
  end_cluster
  (exit $status)
  clean_up
}
trap end_script EXIT

# run_cases FUNCTION...: all of them, or those that CASES names.
run_cases() {
  local name
  for name in ${CASES:-$*}; do
    say "$name"
    "$name"
    end_cluster
    rm -r "$D"
  done
  say ok
}

soon() { wait_until $((120 * PATIENCE)) "$@"; }
workload() { timeout $((300 * PATIENCE)) /usr/bin/python3 -B "$OSD_SUPPORT/workloads.py" "$@"; }

pid_of() { cat "$D/run/$1.pid"; }
# signal SIGNAL DAEMON...
signal() {
  local name
  for name in "${@:2}"; do kill "-$1" "$(pid_of "$name")"; done
}
# kill_osds ID...: they lose power together, so none of them sees another die.
kill_osds() {
  signal STOP "${@/#/osd.}"
  stop KILL "${@/#/osd.}"
  ceph osd down "$@"
}

# replace_disk ID SIZE: an OSD that is destroyed or purged starts again, on an empty disk.
replace_disk() {
  local folder=$D/osd/ceph-$1 uuid key
  uuid=$(cat /proc/sys/kernel/random/uuid)
  key=$(ceph-authtool --gen-print-key)

  rm -r "$folder"
  mkdir "$folder"
  printf '[osd.%s]\nkey = %s\n' "$1" "$key" >"$folder/keyring"
  ceph osd new "$uuid" "$1" -i - <<<"{\"cephx_secret\": \"$key\"}" >/dev/null
  daemon "osd.$1" --mkfs --osd-uuid "$uuid" --bluestore-block-size "$2"
  start_osds "$1"
}

epoch() { ceph osd stat -f json | jq -e .epoch; }
oldest_epoch() { ceph report 2>/dev/null | jq -e .osdmap_first_committed; }
# osd_status ID FIELD: it needs no monitor.
osd_status() { ceph daemon "$D/run/osd.$1.asok" status | jq -er ".$2"; }
has_map() { (($(osd_status "$1" newest_map) >= $2)); }
new_map() {
  ceph osd set noscrub 2>/dev/null
  ceph osd unset noscrub 2>/dev/null
}

# The OSDs' beacons tell the monitors which maps may go, and a new map is the occasion to trim.
send_beacons_often() { ceph config set osd osd_beacon_report_interval 1; }
# keeps_few_maps ID...: the monitor and these OSDs keep at most twice `mon_min_osdmap_epochs`.
keeps_few_maps() {
  local floor id
  new_map
  floor=$(($(epoch) - 1000))
  (($(oldest_epoch) >= floor)) || return
  for id in "$@"; do (($(osd_status "$id" oldest_map) >= floor)) || return; done
}

# pgs_match EPOCH PATTERN: each PG has reported a state like this, at that epoch or later.
pgs_match() {
  { ceph osd dump -f json && echo && ceph pg ls -f json; } 2>/dev/null | jq -es --argjson epoch "$1" --arg pattern "$2" '
    (.[0].pools | map(.pg_num) | add) == (.[1].pg_stats | length)
      and (.[1].pg_stats | all(.reported_epoch >= $epoch and (.state | test($pattern))))
  ' >/dev/null 2>&1
}
# wait_for_pgs PATTERN: reports from before the present map do not count.
wait_for_pgs() { wait_until $((240 * PATIENCE)) "the PGs are not $1" pgs_match "$(epoch)" "$1"; }
settle() { wait_for_pgs '^active\+clean$'; }

# new_pool NAME PGS [FLAG...]
new_pool() {
  ceph osd pool create "$1" "$2" --autoscale-mode off "${@:3}"
  ceph osd pool application enable "$1" rbd
  settle
}
# acting POOL: the OSDs of the pool's `object`, the primary first.
acting() { ceph osd map "$1" object -f json | jq -er '.acting | join(" ")'; }
# put POOL TEXT
put() { our rados -p "$1" put object - <<<"$2"; }
# holds POOL TEXT
holds() { same "$(our rados -p "$1" get object -)" "$2" "the object of $1"; }
# Later copies of the PGs need a backfill, as in any cluster that has run for a while.
outrun_logs() {
  ceph config set osd osd_min_pg_log_entries 10
  ceph config set osd osd_max_pg_log_entries 10
  workload small-writes "$1" "$2"
}
