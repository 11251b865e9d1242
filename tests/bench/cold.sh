#!/usr/bin/env bash
# The cold load of `cargo xtask bench`: stock fio reads from one OSD whose device takes 0.5 ms for each read, and whose
# page cache is dropped ten times a second. A quarter of the aged image's blocks were overwritten at random.
# One line per job: name, IOPS, p99 in us, the device's reads per operation, its bytes per byte read.
# The line "mount" has seconds, reads and MiB of the OSD's start.
# usage: CEPH_CONF=DIR/ceph.conf cold.sh SECONDS OSD_PROGRAM...
set -euo pipefail
# shellcheck source=tests/clients/osd/support/slow_disk/lib.sh
. "$(dirname "$0")/../clients/osd/support/slow_disk/lib.sh"
RUNTIME=$1; shift
DIR=$(dirname "$CEPH_CONF")
export CEPH_ARGS="--rbd_cache=false"
trap '[ -z "${dropper:-}" ] || kill "$dropper"; slow_disk_detach' EXIT

on_image() { fio --thread --name=j --ioengine=rbd --clientname=admin --pool=cold --rbdname="$1" "${@:2}"; }

# job NAME FIO_COMMAND...
job() {
  local before; before=$(slow_disk_reads)
  "${@:2}" --time_based --runtime="$RUNTIME" --output-format=json --output="$DIR/$1.json" >&2
  /usr/bin/python3 - "$1" "$DIR/$1.json" "$before $(slow_disk_reads)" <<'PY'
import json, sys
name, text = sys.argv[1], open(sys.argv[2]).read()
reads_before, bytes_before, reads, size = map(int, sys.argv[3].split())
done = json.loads(text[text.index("{"):])["jobs"][0]["read"]
p99_us = done["clat_ns"]["percentile"]["99.000000"] / 1e3
print(name, done["iops"], p99_us, (reads - reads_before) / done["total_ios"], (size - bytes_before) / done["io_bytes"])
PY
}

{
  ceph config set global mon_allow_pool_size_one true
  # Stock's cache would hold these small images after one pass.
  [ "$1" != ceph-osd ] || ceph config set osd bluestore_default_buffered_read false
  ceph osd pool create cold 32 --autoscale-mode off
  ceph osd pool set cold size 1 --yes-i-really-mean-it
  rbd create cold/fresh --size 2G
  rbd create cold/aged --size 512M
  for image in fresh aged; do on_image $image --rw=write --bs=4m --iodepth=4; done
  on_image aged --rw=randwrite --bs=4k --iodepth=32 --io_size=128M
} >&2

pid=$(cat "$DIR/run/osd.0.pid")
kill "$pid"
while grep -qsE '^State:\s+[^ZX[:space:]]' /proc/"$pid"/task/*/status; do sleep 0.1; done
slow_disk_attach "$(find "$DIR/osd" -name block)" "$DIR" 500
sync -f "$DIR"
job device-randread-4k-q32 fio --name=j --ioengine=libaio --direct=1 --filename="$SLOW_DISK" --size=2G \
  --rw=randread --bs=4k --iodepth=32

# Both programs go into the background when their store is mounted and their PGs are loaded.
before="$EPOCHREALTIME $(slow_disk_reads)"
"$@" -c "$CEPH_CONF" -i 0 >&2
echo "$before $EPOCHREALTIME $(slow_disk_reads)" | awk '{ print "mount", $4 - $1, $5 - $2, ($6 - $3) / 1048576 }'
rbd ls cold >&2
rados -p cold ls >/dev/null

while sleep 0.1; do slow_disk_drop_cache; done >&2 &
dropper=$!
job randread-4k-q32 on_image fresh --rw=randread --bs=4k --iodepth=32
job seqread-4m-q4 on_image fresh --rw=read --bs=4m --iodepth=4
job aged-seqread-4m-q4 on_image aged --rw=read --bs=4m --iodepth=4
