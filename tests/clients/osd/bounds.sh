#!/usr/bin/env bash
# Thousands of changes or waiting requests, and more omap than a message carries, are neither dropped nor stuck.
# CASES names some of the histories.
# limit-seconds: 400
# loligo-only
# shellcheck source=tests/clients/osd/support/faults.sh
. "$(dirname "$0")/support/faults.sh"

# make_primary POOL ID: that OSD answers the reads of the pool's `object`.
make_primary() {
  local id
  for id in $(acting "$1"); do ((id == $2)) || ceph osd primary-affinity "$id" 0; done
  settle
  same "$(acting "$1" | cut -d' ' -f1)" "$2" "the primary"
}

replica_lags_by_thousands_of_deletions() {
  local replica left
  cluster_up --osds 3
  new_pool data 1
  read -r _ _ replica < <(acting data)
  workload deletions-past-a-frozen-replica data 6000 "$(pid_of "osd.$replica")"

  make_primary data "$replica"
  left=$(our rados -p data ls)
  same "$(wc -w <<<"$left")" 0 "deleted objects on osd.$replica"
}

# The values of one object add up to more than the 64 MiB that a message's front may have.
large_omap_values_move() {
  local before leaving new
  cluster_up --osds 4
  new_pool data 8
  workload write-large-values data 64

  before=$(acting data)
  leaving=${before##* }
  ceph osd out "$leaving"
  settle
  workload small-writes data 100

  new=$(seq 0 3 | grep -v "[${before// /}]")
  make_primary data "$new"
  workload check-large-values data 64
}

# More requests wait for one PG than its OSD's throttle admits.
flood_of_an_inactive_pg() {
  local primary replica flood
  cluster_up --osds 3
  new_pool other 8
  new_pool data 1
  ceph osd pool set data min_size 3
  read -r primary _ replica < <(acting data)
  kill_osds "$replica"
  wait_for_pgs undersized

  workload ordered-appends data 12000 &
  flood=$!
  soon "no client is backed off" grep -q 'is backed off' "$D/log/osd.$primary.log"
  workload small-writes other 100

  ceph osd pool set data min_size 2
  wait "$flood"
}

run_cases replica_lags_by_thousands_of_deletions large_omap_values_move flood_of_an_inactive_pg
