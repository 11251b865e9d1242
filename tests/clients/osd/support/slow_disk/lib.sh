# shellcheck shell=bash
# Moves a stopped OSD's data to a block device whose reads take time: a loop device over main.c.

# slow_disk_attach BLOCK FOLDER DELAY_US: the file BLOCK becomes FOLDER/backing, and a link to $SLOW_DISK takes its place.
# While FOLDER/stall holds an offset, reads of that byte do not end.
slow_disk_attach() {
  local block=$1 folder=$2 flags
  read -ra flags < <(pkg-config --cflags --libs fuse3)
  gcc -O2 -Wall -o "$folder/slow_disk" "$(dirname "${BASH_SOURCE[0]}")/main.c" "${flags[@]}"
  mv "$block" "$folder/backing"
  touch "$folder/disk"
  "$folder/slow_disk" "$folder/backing" "$folder/disk" "$3" "$folder/stall"
  SLOW_DISK_FOLDER=$folder
  SLOW_DISK=$(losetup --find --show --direct-io=on "$folder/disk")
  echo 0 >"/sys/block/${SLOW_DISK##*/}/queue/rotational"
  ln -s "$SLOW_DISK" "$block"
}

# Device and server go when the OSD has closed them.
slow_disk_detach() {
  [ -n "${SLOW_DISK_FOLDER:-}" ] || return 0
  rm -f "$SLOW_DISK_FOLDER/stall"
  [ -z "${SLOW_DISK:-}" ] || losetup --detach "$SLOW_DISK"
  umount --lazy "$SLOW_DISK_FOLDER/disk"
}

slow_disk_drop_cache() { dd if="$SLOW_DISK" iflag=nocache count=0 status=none; }

# Prints the reads and their bytes so far.
slow_disk_reads() { awk '{ printf "%.0f %.0f\n", $1, $3 * 512 }' "/sys/block/${SLOW_DISK##*/}/stat"; }
