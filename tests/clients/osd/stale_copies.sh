#!/usr/bin/env bash
# A copy that has missed a write is back before the others, and never serves or wins. Its PG rather stays inactive.
# CASES names some of the histories.
# limit-seconds: 900
# loligo-only
# shellcheck source=tests/clients/osd/support/faults.sh
. "$(dirname "$0")/support/faults.sh"

# begin OSDS: a pool of one PG, whose copies are on $stale, $second and $third.
begin() {
  cluster_up --osds "$1"
  send_beacons_often
  new_pool data 1
  read -r stale second third < <(acting data)
  put data old
}

# Only the stale copy is up. A read waits, and gets the newest write once these OSDs are back.
waits_for() {
  local reader
  timeout $((240 * PATIENCE)) "$LOLIGO" rados -p data get object "$T/read" &
  reader=$!
  wait_for_pgs 'active|down|incomplete|peered'
  ! pgs_match 0 active || die "the PG is active with the stale copy"

  start_osds "$@"
  ceph osd in "$@"
  wait $reader || die "the read that waited has failed"
  same "$(cat "$T/read")" new "the read that waited"
  wait_for_pgs active
  holds data new
}

has_trimmed_past() {
  new_map
  (($(oldest_epoch) > $1))
}

# The maps that name the newer copies are the only proof that these exist.
maps_are_kept_for_a_pg_that_is_down() {
  begin 5
  kill_osds "$stale"
  put data new
  stop_osds TERM "$second" "$third"
  ceph osd out "$second" "$third"

  # The monitor must not trim, so there is no state to wait for. It gets several beacons of each OSD, and then a map.
  workload epochs data 600
  sleep 3
  new_map

  start_osds "$stale"
  waits_for "$second" "$third"
}

# The stale copy is below min_size. Of the two others, one is dead and one reboots.
strand_stale_copy() {
  begin 3
  kill_osds "$stale"
  put data new
  kill_osds "$second"
  stop_osds TERM "$third"
  start_osds "$stale"
}

dead_copy_is_declared_lost() {
  strand_stale_copy
  ceph osd lost "$second" --yes-i-really-mean-it
  waits_for "$third"
}

dead_copy_gets_an_empty_disk() {
  strand_stale_copy
  ceph osd destroy "$second" --force
  replace_disk "$second" 1G
  waits_for "$third"
}

# The PG becomes clean without the stale copy, whose maps are then rightly trimmed. The present copies lose power.
lose_power_after_a_gap() {
  local left
  begin 5
  ceph osd set norecover
  kill_osds "$stale"
  ceph osd out "$stale"
  wait_for_pgs 'active.*recover'

  # With real data, epochs pass during a recovery. So the present interval begins well before the oldest map.
  left=$(epoch)
  workload epochs data 40
  ceph osd unset norecover
  settle
  workload epochs data 600
  soon "the monitor keeps the maps of a clean PG" has_trimmed_past $((left + 16))

  put data new
  read -ra copies < <(acting data)
  kill_osds "${copies[@]}"
}

old_disk_boots_first() {
  lose_power_after_a_gap
  start_osds "$stale"
  ceph osd in "$stale"
  waits_for "${copies[@]}"
}

# With the others out, the old disk and an unused OSD reach min_size.
old_disk_boots_first_and_the_others_are_out() {
  lose_power_after_a_gap
  ceph osd out "${copies[@]}"
  start_osds "$stale"
  ceph osd in "$stale"
  waits_for "${copies[@]}"
}

# A peer that has dropped the maps that the stale OSD needs next can only offer it later ones.
peers_have_trimmed_past() {
  local id
  new_map
  for id in $(ceph osd ls | grep -vx "$stale"); do (($(osd_status "$id" oldest_map) > $1)) || return; done
}
is_up_since() { ceph osd dump -f json | jq -e ".osds[] | select(.osd == $1) | .up == 1 and .up_from > $2" >/dev/null; }

# An OSD that wakes up must read the maps that the monitor has kept, although a peer offers it the newest one first.
frozen_osd_wakes_up() {
  local id frozen_at
  begin 6
  signal STOP "osd.$stale"

  # The monitor's restart ends the OSD's session, as a long cut of the network does.
  stop TERM mon.a
  daemon mon.a
  ceph osd down "$stale"
  frozen_at=$(epoch)
  workload epochs data 150
  ceph osd out "$stale"
  settle
  workload epochs data 600
  soon "the OSDs keep the maps of a clean PG" peers_have_trimmed_past "$frozen_at"

  put data new
  read -ra copies < <(acting data)
  for id in "${copies[@]}"; do
    wait_for_pgs 'active|peered'
    stop_osds TERM "$id"
  done
  ceph osd out "${copies[@]}"

  # The monitor stands still for longer than the interval of pings, so that a peer answers first.
  signal STOP mon.a
  signal CONT "osd.$stale"
  sleep 10
  signal CONT mon.a

  soon "osd.$stale does not boot" is_up_since "$stale" "$frozen_at"
  ceph osd in "$stale"
  waits_for "${copies[@]}"
}

run_cases maps_are_kept_for_a_pg_that_is_down dead_copy_is_declared_lost dead_copy_gets_an_empty_disk \
  old_disk_boots_first old_disk_boots_first_and_the_others_are_out frozen_osd_wakes_up
