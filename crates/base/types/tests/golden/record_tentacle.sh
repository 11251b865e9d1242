#!/usr/bin/env bash
# Writes the maps of osdmap-tentacle into the current folder, with the programs of Ceph 20.
# usage: record_tentacle.sh tests/bench/stock.sh DIR PORT
set -euo pipefail
export CEPH_CONF=$2/ceph.conf
stock=$(sed /ceph-mgr/d "$1")
bash -c "$stock" stock up "$2" "$3" 3

ceph <<EOF
osd set-require-min-compat-client squid
osd pool create copies 2 2
osd pg-upmap-primary 1.0 2
osd erasure-code-profile set small k=2 m=1 crush-num-failure-domains=1 crush-osds-per-failure-domain=3
osd pool create shards 1 1 erasure small
osd pool set shards allow_ec_optimizations true
EOF
last=$(ceph osd dump | sed -n 's/^epoch //p')
bash -c "$stock" stock down "$2"

for epoch in $(seq $((last - 5)) "$last"); do
  ceph-kvstore-tool rocksdb "$2/mon/a/store.db" get osdmap "$epoch" out "inc.$epoch"
  ceph-kvstore-tool rocksdb "$2/mon/a/store.db" get osdmap "full_$epoch" out "full.$epoch"
done
