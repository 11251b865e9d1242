#!/usr/bin/env bash
# Compressed pools, replicated and erasure coded, pass fio's verify with overwrites, snapshots and clones. The long form
# adds clients' hints, the OSDs' options, recovery, backfill, an import, rot and full OSDs.
# limit-seconds: 900
# loligo-only
# shellcheck source=tests/clients/erasure/support/lib.sh
. "$(dirname "$0")/../erasure/support/lib.sh"
FLIP=$(dirname "$0")/support/flip_bits.py
MIB=$((1 << 20))
IMAGE_MIB=4
[ -z "${LOLIGO_LONG:-}" ] || IMAGE_MIB=16

set_pool() { ceph osd pool set "$@" 2>/dev/null; }
new_pool() { ceph osd pool create "$1" 1 --autoscale-mode off 2>/dev/null; our rbd pool init "$1"; }
counter() { ceph daemon "$D/run/osd.$1.asok" perf dump | jq ".store.compress_$2_count"; }
blobs_on_each_osd() { local id; for id in 0 1 2; do counter $id success; done | xargs; }
wait_for_stat() { wait_until $((60 * PATIENCE)) "$2 of $1 is not $3" pool_stat_is "$@"; }

# verify IMAGE FLAG...: fio writes blocks whose second half is zeros, and reads them back.
verify() {
  CEPH_ARGS=--rbd_cache=false timeout $((60 * PATIENCE)) fio --thread --name=verify --ioengine=rbd --pool=rbd --rbdname="$1" \
    --iodepth=8 --verify=crc32c --verify_state_save=0 --buffer_compress_percentage=50 --refill_buffers "${@:2}" >"$T/fio" 2>&1 ||
    die "fio on $*: $(cat "$T/fio")"
}
# Each KiB has a header of its own, so that a whole image can be verified after writes of any size.
fill() { verify "$1" --verify_interval=1k --rw=write --bs=64k; }
overwrite() { verify "$1" --verify_interval=1k --rw=randwrite --bsrange=1k-96k --io_size=$((IMAGE_MIB / 2))m --randseed="$2"; }
verify_whole() { verify "$1" --verify_interval=1k --rw=read --bs=1m; }
sum_of() { our rbd export --no-progress "$1" - | stdin_sum "$1"; }
verify_all() {
  local pool
  for pool in copies coded; do
    verify_whole "$pool-clone"
    verify_whole $pool
    same "$(sum_of $pool@snap)" "$(cat "$T/$pool.sum")" "the snapshot in $pool"
  done
}

"$LOLIGO" up --dir "$D" --osds 3 --osd-size 256M >/dev/null
header_pool
new_pool copies
coded_pool coded 1 k=2 m=1
allow_overwrites coded
set_pool coded min_size 2

say "each copy and each shard is compressed, and df shows that"
for pool in copies coded; do
  set_pool $pool compression_mode aggressive
  our rbd create --size ${IMAGE_MIB}M --data-pool $pool $pool
  fill $pool
done
wait_for_stat copies compress_under_bytes $((3 * IMAGE_MIB * MIB))
wait_for_stat coded compress_under_bytes $((3 * IMAGE_MIB * MIB / 2))
used=$(pool_stat copies compress_bytes_used)
[ "$used" -lt $((9 * IMAGE_MIB * MIB / 4)) ] || die "the copies take $used bytes"
same "$(pool_stat copies data_bytes_used)" $((used + 3 * 4096)) "the blobs and three copies of rbd_info"
same "$(our rados df --format json | jq '.pools[] | select(.name == "copies").compress_bytes_used')" "$used"

say "overwrites, snapshots and clones, with changing algorithms"
for pool in copies coded; do
  set_pool $pool compression_algorithm zstd
  overwrite $pool 1
  sum_of $pool >"$T/$pool.sum"
  our rbd snap create --no-progress $pool@snap
  our rbd snap protect $pool@snap
  our rbd clone --data-pool $pool $pool@snap "$pool-clone"

  set_pool $pool compression_algorithm lz4
  overwrite $pool 2
  if [ -n "${LOLIGO_LONG:-}" ]; then
    set_pool $pool compression_algorithm zlib
    overwrite "$pool-clone" 3
  fi
done
verify_all
for id in 0 1 2; do same "$(counter $id blocking)" 0 "long writes on the thread of osd.$id"; done
[ -n "${LOLIGO_LONG:-}" ] || { say ok; exit; }

say "the hints of stock's librbd and of ours"
new_pool hinted
seq -f 'this is line %.0f of a text' 100000 | head -c $MIB >"$T/text"
# gains BLOBS COMMAND...: the command makes each OSD store so many blobs.
gains() {
  local expected
  expected=$(blobs_on_each_osd | jq ". + $1" | xargs)
  "${@:2}"
  same "$(blobs_on_each_osd)" "$expected" "blobs after ${*:2}"
}
while read -r mode hint blobs; do
  set_pool hinted compression_mode "$mode"
  our rbd config pool set hinted rbd_compression_hint "$hint"
  gains "$blobs" rbd import --no-progress "$T/text" "hinted/stock-$mode-$hint"
  gains "$blobs" our rbd import --no-progress "$T/text" "hinted/our-$mode-$hint"
done <<'CASES'
none compressible 0
force incompressible 16
aggressive incompressible 0
aggressive none 16
passive none 0
passive compressible 16
CASES

say "the OSDs' options hold for a pool without settings"
new_pool plain
expect_fail 22 bluestore_compression_mode ceph tell osd.0 config set bluestore_compression_mode always
ceph tell 'osd.*' config set bluestore_compression_mode force >/dev/null
gains 16 our rados -p plain put text "$T/text"
ceph tell 'osd.*' config set bluestore_compression_max_blob_size 128K >/dev/null
gains 8 our rados -p plain put text "$T/text"
set_pool plain compression_mode none
gains 0 our rados -p plain put text "$T/text"

say "a crash loses nothing, and recovery follows an object's hint"
stop KILL osd.{0,1,2}
start_osds 0 1
our rbd import --no-progress "$T/text" hinted/late
our rados -p hinted put no-hint "$T/text"
start_osds 2
wait_for_clean
same "$(counter 2 success)" 16 "blobs of the recovery"
verify_all

say "a lost copy and a lost shard come back compressed, and so does an imported PG"
pg_of() { ceph pg ls-by-pool "$1" -f json | jq -r '.pg_stats[0].pgid'; }
set_pool plain compression_mode force
for pool in copies coded; do
  stop_osds TERM 2
  store 2 --op remove --force --pgid "$(store 2 --op list-pgs | grep "^$(pg_of $pool)")"
  start_osds 2
  wait_for_clean
  [ "$(counter 2 success)" -ge $((8 * IMAGE_MIB)) ] || die "osd.2 has stored $(counter 2 success) blobs of $pool"
done
wait_for_stat plain compress_under_bytes 0
stop_osds TERM 2
store 2 --op export-remove --pgid "$(pg_of plain)" --file "$T/export"
store 2 --op import --file "$T/export"
start_osds 2
wait_for_stat plain compress_under_bytes $MIB

say "rot in a blob is found and repaired"
# lz4 keeps the first bytes of a blob as they are.
for pool in copies coded; do
  set_pool $pool compression_algorithm lz4
  { echo "marker:$pool:"; cat "$T/text"; } >"$T/$pool.object"
  our rados -p $pool put rotten "$T/$pool.object"
  wait_for_clean

  pg=$(pg_of $pool)
  first=$(pg_field "$pg" 'up[0]')
  stop_osds TERM "$first"
  /usr/bin/python3 "$FLIP" "$D/osd/ceph-$first/block" "marker:$pool:"
  start_osds "$first"
  wait_for_clean
  order deep-scrub "$pg" active+clean+inconsistent
  order repair "$pg" active+clean
  our rados -p $pool get rotten - | cmp - "$T/$pool.object"
done

say "full OSDs hold more than their size, and a deletion frees them"
new_pool filler
set_pool filler compression_mode force
ceph osd set-full-ratio 1 2>/dev/null
full_client() { timeout $((300 * PATIENCE)) /usr/bin/python3 -B "$(dirname "$0")/support/full_client.py" "$@"; }
set_pool filler compression_max_blob_size 12288
full_client fill filler 1000
objects=$(our rados -p filler ls | wc -l)
[ "$objects" -gt 256 ] || die "only $objects MiB fit"
for pool in copies coded; do same "$(sum_of $pool@snap)" "$(cat "$T/$pool.sum")" "the snapshot in $pool"; done
full_client delete filler 200
for pool in copies coded; do overwrite $pool 4; done

say "scrubs and fsck find nothing"
verify_all
for pool in copies coded; do scrub_pool $pool; done
stop TERM osd.{0,1,2}
for id in 0 1 2; do store $id --op fsck-deep; done
say ok
