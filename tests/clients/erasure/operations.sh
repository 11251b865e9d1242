#!/usr/bin/env bash
# Seeded random operations give the same results and errors on our pools and on stock's, with and without overwrites.
# SEEDS names other seeds.
# limit-seconds: 900
# loligo-only
# needs-stock-daemons
# shellcheck source=tests/clients/erasure/support/lib.sh
. "$(dirname "$0")/support/lib.sh"
STOCK=$(dirname "$0")/../../bench/stock.sh
stock_down() { local status=$?; set +e; "$STOCK" down "$T/stock"; (exit $status); clean_up; }
trap stock_down EXIT

cluster_up --osds 4 --port 16789
"$STOCK" up "$T/stock" 26789 4

# trace FOLDER SEED OVERWRITES SETTING...: of a new pool on that cluster.
trace() (
  export CEPH_CONF=$1/ceph.conf
  coded_pool "p$2$3" 1 "${@:4}"
  [ "$3" = no ] || allow_overwrites "p$2$3"
  python random_operations.py "p$2$3" "$2" >"$1.trace"
)
PROFILES=("k=2 m=1" "k=3 m=1" "plugin=isa technique=cauchy k=2 m=2 stripe_unit=16K")
for seed in ${SEEDS:-1 2 3}; do
  read -ra profile <<<"${PROFILES[seed % 3]}"
  for overwrites in no yes; do
    trace "$T/stock" "$seed" $overwrites "${profile[@]}"
    trace "$D" "$seed" $overwrites "${profile[@]}"
    diff -U 3 "$T/stock.trace" "$D.trace" >"$T/diff" ||
      die "seed $seed, overwrites: $overwrites; stock's (-) and ours (+): $(head -n 24 "$T/diff")"
    say "seed $seed, ${profile[*]}, overwrites: $overwrites: $(wc -l <"$D.trace") results, $(grep -c ': E' "$D.trace") of them errors"
    scrub_pool "p$seed$overwrites"
  done
done
say ok
