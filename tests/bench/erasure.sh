#!/usr/bin/env bash
# The jobs of load.sh on an image whose data lies in a K+M pool over K+M OSDs. Then its reads while the last OSD is down,
# as "degraded-JOB", and the seconds in which that OSD recovers the whole image, as "recovery".
# usage, in the cluster's folder: CEPH_CONF=... erasure.sh K M SECONDS COMMAND THAT STARTS STOPPED OSDS...
set -euo pipefail
K=$1 M=$2 T=$3 LAST=$(($1 + $2 - 1))
shift 3
# pids ID: of the OSDs up to this one.
pids() { local id; for id in $(seq 0 "$1"); do cat "run/osd.$id.pid"; echo; done | xargs; }
job() { bash "$(dirname "$0")/load.sh" "$(pids "$1")" "$T" "$2"; }
fill() { rbd bench --io-type write --io-pattern seq --io-size 4M --io-threads 4 --io-total 1G bench/img >/dev/null; sync; }
# await STATE: until all PGs of the pool are in it.
await() {
  until ceph pg ls-by-pool data -f json | jq -e "(.pg_stats | length) == 32 and (.pg_stats | all(.state | test(\"$1\")))" >/dev/null; do
    sleep 0.2
  done
}

{
  ceph config set mgr mgr_stats_period 1
  ceph osd erasure-code-profile set data "k=$K" "m=$M" crush-failure-domain=osd
  ceph osd pool create data 32 32 erasure data --autoscale-mode off
  ceph osd pool set data allow_ec_overwrites true
  ceph osd pool create bench 8 --autoscale-mode off
  for pool in data bench; do ceph osd pool application enable $pool rbd; done
} >&2
await '^active.clean$'
rbd create bench/img --size 1G --data-pool data
fill
touch image-is-written
for name in randwrite-4k-q32 randwrite-4k-q1 randread-4k-q32 seqwrite-4m-q4 seqread-4m-q4; do job $LAST $name; done

kill -9 "$(cat "run/osd.$LAST.pid")"
await '^active.undersized'
for name in randread-4k-q32 seqread-4m-q4; do job $((LAST - 1)) $name | sed 's/^/degraded-/'; done
fill
begin=$EPOCHREALTIME
"$@" >&2
await '^active.clean'
awk "BEGIN { printf \"recovery %.1f\n\", $EPOCHREALTIME - $begin }"
