# shellcheck shell=bash
# OSDs that a script makes by hand on loop devices, some of which can be frozen. They have no keyring.
# shellcheck source=tests/clients/mon/support/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../mon/support/lib.sh"

# Journals lie in memory: an OSD writes to a fast one from its shard thread.
FAST=$(mktemp -d /dev/shm/clients.XXXXXX)
LOOPS=() MOUNTS=() CLIENTS=()
remove_disks() {
  local status=$? each
  set +e
  [ ${#CLIENTS[@]} = 0 ] || kill -9 "${CLIENTS[@]}" 2>/dev/null
  for each in "${MOUNTS[@]}"; do fsfreeze --unfreeze "$each" 2>/dev/null; done
  "$LOLIGO" down --dir "$D" >/dev/null 2>&1
  for each in "${MOUNTS[@]}"; do umount --lazy "$each"; done
  [ ${#LOOPS[@]} = 0 ] || losetup --detach "${LOOPS[@]}"
  rm -rf "$FAST"
  (exit $status)
  clean_up
}
trap remove_disks EXIT

monitors_up() { our up --dir "$D" --no-osds >"$T/up.log" 2>&1 || die "loligo up: $(cat "$T/up.log")"; }

# loop_device FILE SIZE [FLAG...]: a new device, in $DEVICE.
loop_device() {
  truncate -s "$2" "$1"
  DEVICE=$(losetup --find --show "${@:3}" "$1")
  LOOPS+=("$DEVICE")
}

# freezable_device NAME MIB FOLDER: a new device, in $DEVICE. While NAME is frozen, no write to it ends.
freezable_device() {
  mke2fs -q -t ext4 -O ^has_journal -m 0 "$3/$1.img" $(($2 * 9 / 8 + 4))M >/dev/null
  mkdir "$T/$1"
  mount -o loop "$3/$1.img" "$T/$1"
  MOUNTS+=("$T/$1")
  loop_device "$T/$1/disk" "$2M"
}
freeze() { local name; for name in "$@"; do fsfreeze --freeze "$T/$name"; done; }
thaw() { local name; for name in "$@"; do fsfreeze --unfreeze "$T/$name"; done; }

# register_osd ID DATA JOURNAL: the monitors know the OSD, and its folder links to these devices.
register_osd() {
  mkdir -p "$D/osd/ceph-$1"
  ln -s "$2" "$D/osd/ceph-$1/block"
  ln -s "$3" "$D/osd/ceph-$1/journal"
  cat /proc/sys/kernel/random/uuid >"$T/uuid.$1"
  ceph-authtool --gen-print-key >"$T/key.$1"
  echo "{\"cephx_secret\": \"$(cat "$T/key.$1")\"}" | our ceph osd new "$(cat "$T/uuid.$1")" "$1" -i - >/dev/null
}
mkfs_osd() { daemon "osd.$1" --mkfs --osd-uuid "$(cat "$T/uuid.$1")"; }
start_osd() { daemon "osd.$1" --keyfile "$T/key.$1"; }

# freezable_osd ID: a running OSD, whose devices are named data.ID and journal.ID.
freezable_osd() {
  freezable_device "data.$1" 512 "$T"
  local data=$DEVICE
  freezable_device "journal.$1" 16 "$FAST"
  register_osd "$1" "$data" "$DEVICE"
  mkfs_osd "$1"
  start_osd "$1"
}

# up_osds_are IDS: as in `0 2`.
up_osds_are() { [ "$(our ceph osd dump -f json | json '" ".join(str(o["osd"]) for o in d["osds"] if o["up"])')" = "$1" ]; }
health_says() { our ceph health detail | grep -qE "$1"; }
has_no_stall() { local text; text=$(our ceph health detail) && [[ $text != *OSD_DISK_STALLED* ]]; }
is_clean() { our ceph pg stat | grep -qE '^([0-9]+) pgs: \1 active\+clean;'; }
