#!/usr/bin/env bash
# A new disk takes about as much room as the old ones, because recovery keeps data compressed and shared among clones.
# The data would not fit otherwise. CASES names some of the histories.
# limit-seconds: 600
# loligo-only
# shellcheck source=tests/clients/osd/support/faults.sh
. "$(dirname "$0")/support/faults.sh"

# disks_up SIZE
disks_up() {
  disk_size=$1
  our up --dir "$D" --osds 3 --osd-size "$disk_size" >/dev/null
  new_pool rbd 8
}

sums() {
  local image
  for image in "$@"; do rbd_sum "rbd/$image"; done
}

# used ID: the KiB of data on that OSD's disk.
used() { ceph osd df -f json | jq -e ".nodes[] | select(.id == $1).kb_used_data"; }

# survives_replacement PERCENT IMAGE...: the new disk has these images, in so much of an old disk's room.
survives_replacement() {
  local written new old
  written=$(sums "${@:2}")
  kill_osds 0
  ceph osd destroy 0 --force
  replace_disk 0 "$disk_size"
  settle

  # An OSD reports its room together with its PGs, so reports of a later map have the room after the recovery.
  new_map
  settle
  new=$(used 0)
  old=$(used 1)
  say "the new disk uses $((new >> 10)) MiB, and an old one $((old >> 10)) MiB"
  ((new * 100 <= old * $1)) || die "that is more than $1 %"

  stop_osds TERM 1
  same "$(sums "${@:2}")" "$written" "the images"
}

# In the mode `passive` only the client's hint asks for compression, so the hint must reach the new disk, too.
compressed_pools() {
  disks_up 256M
  coded_pool coded 8 k=2 m=1
  allow_overwrites coded
  ceph osd pool set coded min_size 2
  ceph osd pool set coded compression_mode passive
  ceph osd pool set rbd compression_mode passive
  ceph osd pool set rbd compression_min_blob_size 65536
  our rbd config pool set rbd rbd_compression_hint compressible

  workload compressible-images rbd
  survives_replacement 150 {replicated,coded}{,@first,@second}
}

similar_snapshots_by_the_log() {
  disks_up 512M
  workload image-with-similar-snapshots rbd
  survives_replacement 400 disk{,@day0,@day5}
}

similar_snapshots_by_backfill() {
  disks_up 512M
  workload image-with-similar-snapshots rbd
  outrun_logs rbd 2500
  survives_replacement 400 disk{,@day0,@day5}
}

run_cases compressed_pools similar_snapshots_by_the_log similar_snapshots_by_backfill
