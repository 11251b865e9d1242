#!/usr/bin/env bash
# The common load of `cargo xtask bench`: stock fio through stock librbd, its cache off, on a 1 GiB image that is written
# once before. One line per job: name, IOPS, MiB/s, p50 and p99 in us, CPU us per operation of the OSDs and of fio with its library.
# With CLIENT_LIB (the folder of our librbd), the libraries are compared instead: names end with "+ours" and "+stock". Writes
# then run with the libraries' caches, too, as programs have them by default: the name has "-cache".
# With JOB, only that one runs, on the image of an earlier call if there was one.
# usage: CEPH_CONF=... load.sh "OSD PIDS" [SECONDS [JOB]]
set -euo pipefail
PIDS=$1; T=${2:-10}; ONLY=${3:-}; IMAGE=1G; unset CEPH_ARGS
export CEPH_ARGS="--rbd_cache=false"
if [ ! -e image-is-written ]; then
  ceph osd pool create bench 32 --autoscale-mode off >/dev/null 2>&1
  ceph osd pool application enable bench rbd >/dev/null 2>&1
  rbd create bench/img --size $IMAGE --image-feature layering,exclusive-lock,object-map,fast-diff,deep-flatten
  rbd bench --io-type write --io-pattern seq --io-size 4M --io-threads 4 --io-total $IMAGE bench/img >/dev/null 2>&1
  touch image-is-written
  sync
fi
# CPU time of the OSDs so far, in clock ticks (user and system).
ticks() {
  local p sum=0 stat
  for p in $PIDS; do stat=$(cat "/proc/$p/stat"); read -r -a f <<<"${stat##*) }"; sum=$((sum + f[11] + f[12])); done
  echo $sum
}
HZ=$(getconf CLK_TCK)
job() {
  [ "${ONLY:-$1}" = "$1" ] || return 0
  # Small writes run twice as long: their tail needs several checkpoints to show.
  local seconds=$T; [[ $1 != randwrite* ]] || seconds=$((2 * T))
  if [ -n "${CLIENT_LIB:-}" ]; then libraries "$@"; else with_library "$1" "" "$seconds" "${@:2}"; fi
}
# Each runs twice for half the time. In this order, a cluster that warms up or slows down favours neither.
libraries() {
  [ -n "${CLIENT_LIB:-}" ] || return 0
  local which; local -A folder=([ours]=$CLIENT_LIB [stock]=)
  for which in ours stock stock ours; do with_library "$1+$which" "${folder[$which]}" $(((T + 1) / 2)) "${@:2}"; done
}
# Runs fio, and prints its user and system time.
timed_fio() {
  local name=$1 lib=$2 TIMEFORMAT='%U %S'; shift 2
  { time LD_LIBRARY_PATH=$lib fio --ioengine=rbd --clientname=admin --pool=bench --rbdname=img --name=j \
    --output-format=json --output="$name.json" "$@" >/dev/null 2>"$name.err"; } 2>&1 || { cat "$name.err" >&2; exit 1; }
}
with_library() {
  local name=$1 lib=$2 seconds=$3 before after client start; shift 3
  # fio's start is no part of an operation's cost.
  start=$(timed_fio "$name" "$lib" --size=4k)
  before=$(ticks)
  client=$(timed_fio "$name" "$lib" --time_based --runtime="$seconds" --size=$IMAGE "$@")
  after=$(ticks)
  /usr/bin/python3 - "$name" "$name.json" $((after - before)) "$HZ" $client $start <<'PY'
import json, sys
name, path, ticks, hz = sys.argv[1], sys.argv[2], int(sys.argv[3]), int(sys.argv[4])
client = sum(map(float, sys.argv[5:7])) - sum(map(float, sys.argv[7:9]))
text = open(path).read()
job = json.loads(text[text.index("{"):])["jobs"][0]
side = job["write"] if job["write"]["total_ios"] else job["read"]
if job["error"] or not side["total_ios"]:
    sys.exit(f"{name}: fio reports error {job['error']}, {side['total_ios']} operations")
p = side["clat_ns"]["percentile"]
n = side["total_ios"]
print(name, "%.1f %.1f %.1f %.1f %.1f %.1f" % (side["iops"], side["bw"] / 1024, p["50.000000"] / 1e3, p["99.000000"] / 1e3, ticks * 1e6 / hz / n, client * 1e6 / n), flush=True)
PY
}
job randwrite-4k-q32 --rw=randwrite --bs=4k --iodepth=32
job randwrite-4k-q1 --rw=randwrite --bs=4k --iodepth=1
# The library that reads first must not pay for filling the OSDs' cache.
[ -z "${CLIENT_LIB:-}" ] || with_library warm-up "" $((2 * T)) --rw=read --bs=4m --iodepth=4 >/dev/null
job randread-4k-q32 --rw=randread --bs=4k --iodepth=32
job randread-4k-q1 --rw=randread --bs=4k --iodepth=1
job seqwrite-4m-q4 --rw=write --bs=4m --iodepth=4
job seqread-4m-q4 --rw=read --bs=4m --iodepth=4
export CEPH_ARGS="--rbd_cache=true"
libraries randwrite-4k-q32-cache --rw=randwrite --bs=4k --iodepth=32
libraries seqwrite-4m-q4-cache --rw=write --bs=4m --iodepth=4
