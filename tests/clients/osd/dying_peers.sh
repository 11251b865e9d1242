#!/usr/bin/env bash
# OSDs survive the death of a peer, and report one that hangs although they share no PG with it.
# CASES names some of the histories.
# limit-seconds: 400
# loligo-only
# shellcheck source=tests/clients/osd/support/faults.sh
. "$(dirname "$0")/support/faults.sh"

is_trimming() { ceph pg ls -f json | jq -e '.pg_stats | any(.state | contains("snaptrim"))' >/dev/null; }

# Any event may start the next step of a paced job, also a refused connection.
peer_dies_during_a_paced_job() {
  local round id
  cluster_up --osds 5
  new_pool data 32 --size 2

  workload clones data 6000
  ceph config set osd osd_snap_trim_sleep 0.02
  ceph osd pool rmsnap data old
  soon "no PG trims" is_trimming

  for round in {1..12}; do
    stop KILL osd.4
    soon "osd.4 is not marked down" is_down 4
    for id in 0 1 2 3; do ! has_ended "$(pid_of "osd.$id")" || die "osd.$id has died, too, in round $round"; done
    start_osds 4
  done
}

# The ten OSDs before osd.10 are on its own host, so their reports count as one.
hung_osd_is_marked_out() {
  local id
  cluster_up --osds 13
  ceph config set global osd_heartbeat_grace 8
  for id in {0..12}; do ceph osd crush set "$id" 1 root=default "host=host$((id < 11 ? 0 : id))"; done
  ceph osd crush rule create-replicated by_host default host
  new_pool data 32 --rule by_host --size 2

  signal STOP osd.10
  ceph osd out 10
  soon "osd.10 is not marked down" is_down 10
  wait_for_pgs '^active'
}

run_cases peer_dies_during_a_paced_job hung_osd_is_marked_out
