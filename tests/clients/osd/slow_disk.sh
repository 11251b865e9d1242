#!/usr/bin/env bash
# An OSD on a block device: until its deadline, a sector that does not answer delays its own read alone, with io_uring
# and with the pool of threads. Small reads bring no neighbours. The device grows while the OSD runs, and gets freed space back.
# loligo-only
# needs-slow-disk
# shellcheck source=tests/clients/mon/support/lib.sh
. "$(dirname "$0")/../mon/support/lib.sh"
# shellcheck source=tests/clients/osd/support/slow_disk/lib.sh
. "$(dirname "$0")/support/slow_disk/lib.sh"
trap 'status=$?; set +e; slow_disk_detach; (exit $status); clean_up' EXIT

cluster_up --osds 3
our ceph osd pool create p 1 --autoscale-mode off 2>/dev/null
{ echo "the slow sector"; head -c 100000 /dev/urandom; } >"$T/slow"
head -c 3M /dev/urandom >"$T/other"
for name in slow other; do our rados -p p put $name "$T/$name"; done
head -c 8M /dev/urandom >"$T/image"
our rbd import --no-progress "$T/image" p/image
ID=$(our ceph osd map p slow -f json | json 'd["acting_primary"]')
OSD=osd.$ID
stop TERM "$OSD"
slow_disk_attach "$D/osd/ceph-$ID/block" "$T" 2000
SECTOR=$(head -c 64M "$T/backing" | grep -abo -m 1 "the slow sector" | cut -d: -f1)

counter() { our ceph daemon "$D/run/$OSD.asok" perf dump | json "d['$1']['$2']"; }
exceeds() { local n; n=$(counter "$1" "$2") || die "$OSD does not answer"; [ "$n" -gt "$3" ]; }
is_primary() { [ "$(our ceph osd map p slow -f json | json 'd["acting_primary"]')" = "$ID" ]; }
up_from() { our ceph osd dump -f json | json '[(o["up"], o["up_from"]) for o in d["osds"]]'; }
rings() { find "/proc/$(cat "$D/run/$OSD.pid")/fd" -lname '*io_uring*' | wc -l; }

for io_uring in false true; do
  say "a stalled sector, bdev_ioring=$io_uring"
  daemon "$OSD" --bdev-ioring $io_uring --osd-op-thread-timeout 0
  wait_until $((60 * PATIENCE)) "$OSD does not lead" is_primary
  grep "mounted the store" "$D/log/$OSD.log" | tail -n 1 | grep -q "replayed 0 bytes" || die "a clean stop made no checkpoint"
  [ $io_uring = true ] || same "$(rings)" 0 "rings of an OSD that may have none"
  our rados -p p stat slow >/dev/null
  slow_disk_drop_cache
  before=$(up_from)
  echo "$SECTOR" >"$T/stall"
  "$LOLIGO" rados -p p get slow "$T/slow.$io_uring" & reader=$!
  wait_until $((60 * PATIENCE)) "no read is in flight" exceeds store reads_in_flight 0
  # Longer than a peer waits for a heartbeat, and than a lease lasts.
  [ -z "${LOLIGO_LONG:-}" ] || sleep 30
  our rados -p p get other - | cmp - "$T/other"
  our rados -p p put "new.$io_uring" "$T/slow"
  same "$(up_from)" "$before" "OSDs' starts"
  has_ended $reader && die "the read has not stalled"
  rm "$T/stall"
  wait $reader
  cmp "$T/slow.$io_uring" "$T/slow"
  [ $io_uring = true ] || stop TERM "$OSD"
done

say "small reads bring no neighbours, and do not block"
slow_disk_drop_cache
blocking=$(counter store blocking_reads)
read -r _ bytes_before < <(slow_disk_reads)
our rbd bench --io-type read --io-size 4K --io-total 1M --io-pattern rand p/image >/dev/null
read -r _ bytes < <(slow_disk_reads)
bytes=$((bytes - bytes_before))
say "reads of 1 MiB took $bytes bytes from the device"
((bytes > 1 << 19 && bytes < 3 << 19)) || die "that is not about 1 MiB"
same "$(counter store blocking_reads)" "$blocking" "blocking reads"

say "the device grows"
free=$(counter osd stat_bytes_avail)
truncate -s +1G "$T/backing"
has_grown() { losetup --set-capacity "$SLOW_DISK"; exceeds osd stat_bytes_avail $((free + (900 << 20))); }
wait_until $((60 * PATIENCE)) "$OSD has no more room" has_grown

if [ -n "${LOLIGO_LONG:-}" ]; then
  say "freed space is discarded"
  allocated_mib() { du -m "$T/backing" | cut -f1; }
  is_below() { [ "$(allocated_mib)" -lt "$1" ]; }
  head -c 100M /dev/urandom >"$T/large"
  our rados -p p put large "$T/large"
  full=$(allocated_mib)
  our rados -p p rm large
  wait_until $((120 * PATIENCE)) "the device got nothing back" is_below $((full - 80))

  say "past its deadline, the read of a stalled sector is answered by another OSD"
  our ceph daemon "$D/run/$OSD.asok" config set osd_op_thread_timeout 3 >/dev/null
  slow_disk_drop_cache
  echo "$SECTOR" >"$T/stall"
  timeout $((60 * PATIENCE)) "$LOLIGO" rados -p p get slow - | cmp - "$T/slow"
  our ceph health detail | grep -q "$OSD: a read of its data device has not ended" || die "health does not name the read"
  rm "$T/stall"
  wait_until $((60 * PATIENCE)) "$OSD does not come back" is_primary
fi
our rados -p p get other - | cmp - "$T/other"
say ok
