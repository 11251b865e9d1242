#!/usr/bin/env bash
# An OSD of 15 TiB with more and more extents: the reads of its mount do not grow with them, and under random
# reads and writes all over them its memory stays within the target. MILLIONS lists the numbers of extents.
# loligo-only
# needs-example: sim fill-store
# shellcheck source=tests/clients/mon/support/lib.sh
. "$(dirname "$0")/../mon/support/lib.sh"

target_mib=${TARGET_MIB:-896}
fill=${FILL_STORE:-$EXAMPLES/fill-store}
our up --dir "$D" --osds 1 --osd-size 15T >"$T/up.log" 2>&1 || die "loligo up: $(cat "$T/up.log")"
our ceph config set osd osd_memory_target "${target_mib}M"
our ceph osd set noscrub 2>/dev/null
our ceph osd set nodeep-scrub 2>/dev/null
our ceph config set global mon_allow_pool_size_one true
our ceph osd pool create large 32 --autoscale-mode off
our ceph osd pool set large size 1 --yes-i-really-mean-it
our rbd create large/image --size 1T --image-feature layering
prefix=$(our rbd info large/image --format json | jq -r .block_name_prefix)
pool=$(our ceph osd map large x -f json | jq .pool_id)
is_clean() { our ceph pg ls-by-pool large -f json | jq -e '[.pg_stats[] | select(.state == "active+clean")] | length == 32' >/dev/null; }
wait_until $((60 * PATIENCE)) "the pool is not clean" is_clean

objects=0 first_reads=
echo "| million extents | mount's reads | their MiB | start, s | memory at the start, MiB | at most under load |"
for millions in ${MILLIONS:-1 10}; do
  stop TERM osd.0
  end=$((millions * 1000000 / 1024))
  counts=$("$fill" "$D/osd/ceph-0" "$pool" 32 "$prefix" "$objects" "$end")
  read -r reads bytes <<<"$counts"
  objects=$end
  began=$EPOCHREALTIME
  daemon osd.0
  wait_for_osds osd.0
  took=$(awk "BEGIN { printf \"%.1f\", $EPOCHREALTIME - $began }")
  peak_mib() { awk '/^VmHWM/ { print int($2 / 1024) }' "/proc/$(cat "$D/run/osd.0.pid")/status"; }
  at_start=$(peak_mib)
  fio --name=load --ioengine=rbd --clientname=admin --pool=large --rbdname=image --rw=randrw --rwmixread=80 --bs=4k \
    --iodepth=32 --size=$((objects * 4))M --norandommap --number_ios="${REQUESTS:-100000}" >"$T/fio" 2>&1 || die "fio: $(cat "$T/fio")"
  echo "| $millions | $reads | $((bytes >> 20)) | $took | $at_start | $(peak_mib) |"
  ((reads <= ${first_reads:=$reads} + 32)) || die "the mount took $reads reads, and $first_reads at first"
  (($(peak_mib) <= target_mib)) || die "the OSD took $(peak_mib) MiB of a target of $target_mib"
done
