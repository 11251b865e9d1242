#!/usr/bin/env bash
# An OSD claims its block devices: no other program takes them, and it takes none of theirs. Its key comes by flags.
# loligo-only
# shellcheck source=tests/clients/osd/support/lib.sh
. "$(dirname "$0")/support/lib.sh"

monitors_up
loop_device "$T/data" 256M
DATA=$DEVICE
loop_device "$T/journals" 64M --partscan
SSD=$DEVICE
# add_partition FLAG: as `deploy` does it.
add_partition() {
  echo size=16MiB | sfdisk --quiet "$1" --lock --no-reread --no-tell-kernel --wipe-partitions=always "$SSD"
  partx --update "$SSD"
}
add_partition --label=gpt
JOURNAL=${SSD}p1
wait_until $((20 * PATIENCE)) "the partition has no node" test -b "$JOURNAL"
register_osd 0 "$DATA" "$JOURNAL"
# while_claimed DEVICE COMMAND...: another program has claimed the device while the command runs.
while_claimed() {
  /usr/bin/python3 -c 'import os, subprocess, sys
os.open(sys.argv[1], os.O_RDONLY | os.O_EXCL)
sys.exit(subprocess.call(sys.argv[2:]))' "$@"
}
FSCK=("$LOLIGO" objectstore-tool --data-path "$D/osd/ceph-0" --op fsck)

say "mkfs leaves a claimed device alone"
expect_fail 1 "ceph-0/journal is in use: it is mounted" while_claimed "$JOURNAL" "$LOLIGO" osd -i 0 -c "$CEPH_CONF" --mkfs
cmp -n 1M "$DATA" /dev/zero
mkfs_osd 0

say "a start waits for udev, which locks a disk while it probes it"
exec {probe}<"$DATA"
flock --shared "$probe"
sleep 1 &
exec {probe}<&-
start_osd 0
wait_for_osds osd.0

say "no program takes a device of a running OSD, or the disk of its journal"
for device in "$DATA" "$JOURNAL" "$SSD"; do
  expect_fail 1 "in use by the system" mke2fs -q -F -t ext4 "$device"
  expect_fail 1 "busy" wipefs --all "$device"
done
expect_fail 1 "runs: stop it first" "${FSCK[@]}"

say "probes work, and the journal's disk takes another partition"
blkid --probe "$SSD" | grep -q 'PTTYPE="gpt"'
add_partition --append
wait_until $((20 * PATIENCE)) "the new partition has no node" test -b "${SSD}p2"
mke2fs -q -t ext4 "${SSD}p2"

say "the claim ends with the process"
stop KILL osd.0
daemon osd.0 --key "$(cat "$T/key.0")"
wait_for_osds osd.0
stop TERM osd.0
"${FSCK[@]}" | grep -q "fsck success"
expect_fail 1 "ceph-0/block is in use: it is mounted" while_claimed "$DATA" "${FSCK[@]}"
say ok
