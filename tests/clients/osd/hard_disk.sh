#!/usr/bin/env bash
# An OSD finds out that its disk rotates, keeps the class that the map has, and has its index on another device.
# loligo-only
# shellcheck source=tests/clients/osd/support/lib.sh
. "$(dirname "$0")/support/lib.sh"

rotates() { echo "$2" >"/sys/block/${1##*/}/queue/rotational"; }
facts() {
  our ceph osd metadata "$1" | jq -r '[.rotational, .journal_rotational, .bluefs_dedicated_db] | join(" ")'
  our ceph osd crush get-device-class "osd.$1"
}
counter() { our ceph daemon "$D/run/osd.0.asok" perf dump | jq ".store.$1"; }
has_db() { [ "$(counter db_used_bytes)" -gt 0 ]; }
restart() { stop TERM "osd.$1"; start_osd "$1"; wait_for_osds "osd.$1"; }

monitors_up
loop_device "$FAST/db" 8M
DB=$DEVICE
for id in 0 1; do
  loop_device "$FAST/journal.$id" 16M
  journal=$DEVICE
  rotates "$journal" 0
  loop_device "$FAST/data.$id" 256M
  rotates "$DEVICE" $((1 - id))
  register_osd $id "$DEVICE" "$journal"
done

say "mkfs takes only a blank device for the index"
echo data | dd of="$DB" conv=fsync status=none
expect_fail 1 "$DB" daemon osd.0 --mkfs --bluestore-block-db-path "$DB"
blkdiscard --force --zeroout "$DB" 2>/dev/null
expect_fail 1 "needs bluestore_block_db_size" daemon osd.0 --mkfs --bluestore-block-db-path "$T/file"
daemon osd.0 --mkfs --osd-uuid "$(cat "$T/uuid.0")" --bluestore-block-db-path "$DB"
mkfs_osd 1

say "each OSD claims the class of its disk"
start_osd 0
start_osd 1
wait_for_osds osd.0 osd.1
same "$(facts 0 | xargs)" "1 0 1 hdd"
same "$(facts 1 | xargs)" "0 0 0 ssd"

say "a class that the map has stays, and the operator's word overrules the kernel's"
rotates "$DEVICE" 1
restart 1
same "$(facts 1 | xargs)" "1 0 0 ssd"
echo ssd >"$D/osd/ceph-1/crush_device_class"
restart 1
same "$(facts 1 | xargs)" "0 0 0 ssd"

say "the index lies on its device, and a blank one takes the place of a lost one"
our ceph osd pool create p 4 --size 2 2>/dev/null
our ceph osd primary-affinity 1 0 2>/dev/null
head -c 3M /dev/urandom >"$T/object"
our rados -p p put object "$T/object"
our rados -p p setomapval object key on-flash-and-on-the-disk
wait_until $((20 * PATIENCE)) "the db device is not in use" has_db
stop TERM osd.0
grep -qa on-flash-and-on-the-disk "$DB"
! grep -qa on-flash-and-on-the-disk "$FAST/data.0" || die "the first copy of a page is on the hard disk"
rm "$D/osd/ceph-0/block.db"
expect_fail 1 "block.db is missing" start_osd 0
ln -s "$journal" "$D/osd/ceph-0/block.db"
stop TERM osd.1
expect_fail 1 "block.db is neither blank nor this store's" start_osd 0
blkdiscard --force --zeroout "$DB" 2>/dev/null
ln -sf "$DB" "$D/osd/ceph-0/block.db"
start_osd 0
start_osd 1
our rados -p p get object - | cmp - "$T/object"
wait_until $((20 * PATIENCE)) "the blank device is not filled" grep -qa on-flash-and-on-the-disk "$DB"
stop TERM osd.0
our objectstore-tool --data-path "$D/osd/ceph-0" --op fsck
say ok
