#!/usr/bin/env bash
# Copies that have every write serve, and are not given up, although another OSD is dead or has bad data.
# CASES names some of the histories.
# limit-seconds: 600
# loligo-only
# shellcheck source=tests/clients/osd/support/faults.sh
. "$(dirname "$0")/support/faults.sh"

# Two copies are away and out. The third is below min_size, so it takes no write, and dies while it fills new ones.
last_copy_dies_during_a_backfill() {
  local last second third
  cluster_up --osds 5
  new_pool data 1
  read -r last second third < <(acting data)
  put data whole
  outrun_logs data 700

  # The flag stands for the hours that a real backfill takes.
  ceph osd set nobackfill
  stop_osds TERM "$second" "$third"
  ceph osd out "$second" "$third"
  wait_for_pgs 'backfill.*peered'
  kill_osds "$last"
  ceph osd unset nobackfill

  start_osds "$second" "$third"
  ceph osd in "$second" "$third"
  holds data whole
}

# The primary asks for an OSD that was just taken out to stand in during the backfill, but that OSD has stopped.
stand_in_stops() {
  local primary slow stand_in pid before
  cluster_up --osds 4
  new_pool data 1
  read -r primary slow stand_in < <(acting data)
  put data whole
  outrun_logs data 700

  # A frozen replica holds the peering up.
  signal STOP "osd.$slow"
  ceph osd out "$stand_in"
  soon "osd.$primary does not get the map" has_map "$primary" "$(epoch)"

  # The frozen monitor is sent the OSD's farewell, and a second later the primary's wish.
  pid=$(pid_of "osd.$stand_in")
  signal STOP mon.a
  kill -TERM "$pid"
  sleep 1
  signal CONT "osd.$slow"
  sleep 1
  signal CONT mon.a
  soon "osd.$stand_in does not end" has_ended "$pid"
  holds data whole

  # The old wish must not be repeated either.
  ceph osd in "$stand_in"
  start_osds "$stand_in"
  settle
  before=$(epoch)
  sleep 10
  (($(epoch) <= before + 3)) || die "an idle cluster has made $(($(epoch) - before)) maps in ten seconds"
}

has_unfound() { ceph health detail | grep -q OBJECT_UNFOUND; }

# Both copies of an object rot. An OSD that is out still has a good one, and the operator starts it.
stray_has_the_last_good_copy() {
  local stray copies id reader
  cluster_up --osds 3
  new_pool data 1 --size 2
  { head -c 500000 /dev/urandom; echo "the bad sector"; head -c 500000 /dev/urandom; } >"$T/written"
  our rados -p data put object "$T/written"

  read -r stray _ < <(acting data)
  stop_osds TERM "$stray"
  ceph osd out "$stray"
  settle

  read -ra copies < <(acting data)
  stop_osds TERM "${copies[@]}"
  for id in "${copies[@]}"; do /usr/bin/python3 "$OSD_SUPPORT/flip_bits.py" "$D/osd/ceph-$id/block" "the bad sector"; done
  start_osds "${copies[@]}"
  settle

  timeout $((60 * PATIENCE)) "$LOLIGO" rados -p data get object "$T/read" &
  reader=$!
  soon "the object is not unfound" has_unfound
  start_osds "$stray"
  wait $reader || die "the object is not recovered from osd.$stray"
  cmp "$T/read" "$T/written"
}

is_waiting_to_boot() { osd_status "$1" state 2>/dev/null | grep -qE 'preboot|booting'; }

# All OSDs lose power, and one disk forgets its last writes, as one with a faulty cache does.
one_disk_forgets_its_last_write() {
  local forgetful pool id
  cluster_up --osds 4
  coded_pool coded 1 k=2 m=2
  allow_overwrites coded
  new_pool data 1
  for pool in data coded; do put $pool old; done

  read -r _ _ forgetful < <(acting data)
  signal STOP "osd.$forgetful"
  cp -a --sparse=always "$D/osd/ceph-$forgetful" "$T/earlier"
  signal CONT "osd.$forgetful"
  for pool in data coded; do put $pool new; done

  # The power fails three seconds after the writes.
  sleep 3
  kill_osds 0 1 2 3
  rm -r "$D/osd/ceph-$forgetful"
  mv "$T/earlier" "$D/osd/ceph-$forgetful"

  # All boot together, so that the forgetful disk takes part in the first peering.
  ceph osd set noup
  for id in 0 1 2 3; do daemon osd.$id; done
  for id in 0 1 2 3; do soon "osd.$id does not start" is_waiting_to_boot $id; done
  ceph osd unset noup
  for pool in data coded; do holds $pool new; done
}

run_cases last_copy_dies_during_a_backfill stand_in_stops stray_has_the_last_good_copy one_disk_forgets_its_last_write
