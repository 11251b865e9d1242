#!/usr/bin/env bash
# The load of `cargo xtask bench --iscsi`: tgt with its RBD store and our gateway serve one image of 1 GiB, which
# is written once before. librbd's cache is off, so both acknowledge only what the OSDs have. Each job runs in
# the order loligo, tgt, tgt, loligo, for each round.
# One line a run: JOB+TARGET, IOPS, p50 and p99 in us, the target's CPU us per operation, its peak RSS in MiB.
# usage: CEPH_CONF=... iscsi.sh LOLIGO SECONDS ROUNDS PORT (which takes the next one, too)
set -euo pipefail
LOLIGO=$1 T=$2 ROUNDS=$3 PORT=$4
IQN=iqn.2025-01.test:bench SECRET=twelve.bytes
cc -O2 -Wall -Wextra -o iscsi_load "$(dirname "$0")/iscsi_load.c" -liscsi
for pool in bench:32 iscsi:1; do
  ceph osd pool create "${pool%:*}" "${pool#*:}" --autoscale-mode off >/dev/null 2>&1
  rbd pool init "${pool%:*}"
done
rbd create bench/img --size 1G
rbd config image set bench/img rbd_cache false
rbd bench --io-type write --io-pattern seq --io-size 4M --io-threads 4 --io-total 1G bench/img >/dev/null
sync

declare -A PID URL
trap 'kill -9 "${PID[@]}"' EXIT
await() { for _ in $(seq 100); do "$@" >/dev/null 2>&1 && return; sleep 0.2; done; "$@"; }

"$LOLIGO" iscsi export add $IQN bench/img
"$LOLIGO" iscsi login add $IQN user --secret-file - <<<$SECRET
"$LOLIGO" iscsi serve --listen "127.0.0.1:$PORT" 2>gateway.log &
PID[loligo]=$! URL[loligo]=iscsi://user%$SECRET@127.0.0.1:$PORT/$IQN/0
await grep -q 'the gateway serves' gateway.log

export TGT_IPC_SOCKET=$PWD/tgt
tgtd -f --iscsi "portal=127.0.0.1:$((PORT + 1))" >tgt.log 2>&1 &
PID[tgt]=$! URL[tgt]=iscsi://user%$SECRET@127.0.0.1:$((PORT + 1))/$IQN/1
tgt() { tgtadm --lld iscsi --mode "$1" --op "$2" "${@:3}"; }
await tgt target show
tgt target new --tid 1 --targetname $IQN
tgt logicalunit new --tid 1 --lun 1 --bstype rbd --backing-store bench/img
tgt account new --user user --password $SECRET
tgt account bind --tid 1 --user user
tgt target bind --tid 1 --initiator-address 127.0.0.1
# Its defaults are PDUs of 8 KiB. These are the most that libiscsi takes.
for key in MaxRecvDataSegmentLength MaxXmitDataSegmentLength FirstBurstLength MaxBurstLength; do
  tgt target update --tid 1 --name $key --value 262144
done
tgt target update --tid 1 --name InitialR2T --value No

ticks() { sed 's/.*) //' "/proc/$1/stat" | awk '{ print $12 + $13 }'; }
# job NAME read|write random|sequential BYTES DEPTH
job() {
  local target before figures peak
  for _ in $(seq "$ROUNDS"); do
    for target in loligo tgt tgt loligo; do
      before=$(ticks "${PID[$target]}")
      figures=$(./iscsi_load "${URL[$target]}" "${@:2}" "$T")
      peak=$(awk '/^VmHWM/ { print $2 / 1024 }' "/proc/${PID[$target]}/status")
      # The CPU time includes the load's half second of warm-up.
      awk -v name="$1+$target" -v ticks=$(($(ticks "${PID[$target]}") - before)) -v hz="$(getconf CLK_TCK)" \
        -v seconds="$T" -v peak="$peak" '{ print name, $0, ticks / hz * 1e6 / ($1 * (seconds + 0.5)), peak }' <<<"$figures"
    done
  done
}
job randread-4k-q32 read random 4096 32
job randread-4k-q1 read random 4096 1
job seqread-1m-q8 read sequential 1048576 8
job randwrite-4k-q32 write random 4096 32
job randwrite-4k-q1 write random 4096 1
job seqwrite-1m-q8 write sequential 1048576 8
