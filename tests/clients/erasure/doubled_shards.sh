#!/usr/bin/env bash
# A PG with two shards on one OSD does not count as clean. If two disks of a 2+1 pool forget a write, the log says so.
# limit-seconds: 300
# loligo-only
# shellcheck source=tests/clients/osd/support/faults.sh
. "$(dirname "$0")/../osd/support/faults.sh"

# place ID...: the pool's only PG goes to these OSDs.
place() { ceph osd pg-upmap "$(ceph osd map coded object -f json | jq -r .pgid)" "$@"; }
acts() { [ "$(acting coded)" = "$1" ]; }

# coded_cluster M ID...: a pool with two data shards and M others, on these OSDs.
coded_cluster() {
  cluster_up --osds 5
  ceph osd set-require-min-compat-client luminous
  coded_pool coded 1 k=2 "m=$1"
  place "${@:2}"
  settle
  put coded old
}

# osd.0 gets the last shard while the PG is not clean, so it keeps the first one too. Later that must stand in.
stand_in_shares_an_osd() {
  coded_cluster 2 0 1 2 3
  stop_osds TERM 1
  place 4 1 2 0
  soon "the shards do not move" acts "4 2147483647 2 0"
  wait_for_pgs '^active\+undersized\+degraded$'

  stop_osds TERM 3 4
  start_osds 1
  soon "osd.0 does not stand in" acts "0 1 2 0"
  holds coded old
  wait_for_pgs '^active.*remapped$'
  same "$(ceph pg ls -f json | jq -r '.pg_stats[0].state')" active+undersized+degraded+remapped "the PG's state"

  start_osds 4
  settle
}

two_disks_forget_a_write() {
  local id
  coded_cluster 1 0 1 2
  signal STOP osd.1 osd.2
  for id in 1 2; do cp -a --sparse=always "$D/osd/ceph-$id" "$T/earlier-$id"; done
  signal CONT osd.1 osd.2

  # With each write, the shards hear that the one before it is stable.
  for id in 1 2 3; do put coded "new $id"; done
  kill_osds 0 1 2
  for id in 1 2; do
    rm -r "$D/osd/ceph-$id"
    mv "$T/earlier-$id" "$D/osd/ceph-$id"
  done

  start_osds 0 1 2
  soon "the cluster log does not name the loss" has_logged 'loses the acknowledged writes'
}

has_logged() { ceph log last 100 error | grep -q "$1"; }

run_cases stand_in_shares_an_osd two_disks_forget_a_write
