#!/usr/bin/env bash
# Many snapshots make neither a backlog of removals, nor a later purge, nor the kept maps dear.
# CASES names some of the histories.
# limit-seconds: 900
# loligo-only
# shellcheck source=tests/clients/osd/support/faults.sh
. "$(dirname "$0")/support/faults.sh"

written_kib() { awk '/^wchar/ { print int($2 / 1024) }' "/proc/$(pid_of "$1")/io"; }
peak_mib() { awk '/^VmHWM/ { print int($2 / 1024) }' "/proc/$(pid_of "$1")/status"; }
is_purged() { ceph osd dump -f json | jq -e '[.removed_snaps_queue[].snaps[]] == []' >/dev/null; }
wait_for_purge() { wait_until $((480 * PATIENCE)) "the snapshots are not purged" is_purged; }

# Only clean PGs trim, so removals queue up while an OSD is down.
backlog_is_purged_at_linear_cost() {
  local count before written=() peaks=()
  cluster_up --osds 3
  new_pool data 32
  ceph osd set noout

  for count in 200 2000; do
    stop_osds TERM 2
    workload removed-snapshots data $count
    before=$(written_kib osd.0)
    start_osds 2
    wait_for_purge
    written+=($(($(written_kib osd.0) - before)))
    peaks+=("$(peak_mib osd.0)")
    say "for $count snapshots osd.0 writes ${written[-1]} KiB, and peaks at ${peaks[-1]} MiB"
  done

  ((written[1] <= 20 * (written[0] + 1024))) || die "ten times the snapshots cost over twenty times the bytes"
  ((peaks[1] <= peaks[0] + 256)) || die "ten times the snapshots cost over 256 MiB more memory"
}

# What the monitor writes for one more snapshot, five times.
purge_costs() {
  local before
  for _ in 1 2 3 4 5; do
    before=$(written_kib mon.a)
    workload removed-snapshots data 1
    wait_for_purge
    echo $(($(written_kib mon.a) - before))
  done
}

purge_does_not_pay_for_earlier_ones() {
  local rounds costs=()
  cluster_up --osds 1
  new_pool data 1

  for rounds in 1 9; do
    for _ in $(seq $rounds); do
      workload removed-snapshots data 2000
      wait_for_purge
    done

    # The least counts, because the monitor also writes for other reasons.
    purge_costs >"$T/costs"
    costs+=("$(sort -n "$T/costs" | head -n 1)")
  done

  say "the monitor writes ${costs[0]} KiB for a purge after 2,000 snapshots, and ${costs[1]} KiB after 20,000"
  ((costs[1] <= 2 * costs[0])) || die "that is more than twice as much"
}

clean_cluster_trims_its_maps() {
  cluster_up --osds 1
  send_beacons_often
  new_pool data 1
  workload epochs data 3000
  soon "a clean cluster keeps over 1,000 maps" keeps_few_maps 0
}

run_cases backlog_is_purged_at_linear_cost purge_does_not_pay_for_earlier_ones clean_cluster_trims_its_maps
