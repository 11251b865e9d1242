#!/usr/bin/env bash
# Our librbd renews its write lease at a stock OSD: after idle pauses, a new interval of the PG, and a freeze.
# loligo-only
# needs-client-lib
# needs-stock-daemons
# limit-seconds: 400
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"

clean_up() {
  local status=$?
  set +e
  [ ! -s "$T/osd/0.pid" ] || kill -9 "$(cat "$T/osd/0.pid")"
  "$LOLIGO" down --dir "$T/c" >/dev/null 2>&1
  rm -rf "$T"
  [ $status = 0 ] || echo "FAILED: $0 (exit $status)"
}
trap clean_up EXIT

"$LOLIGO" up --dir "$T/c" --no-osds >/dev/null
export CEPH_CONF=$T/c/ceph.conf
ceph config set global mon_allow_pool_size_one true
ceph config set osd osd_op_history_size 10000
stock_osds "$T/osd" 0
ceph osd pool create lease 1 --autoscale-mode off 2>/dev/null
ceph osd pool set lease size 1 --yes-i-really-mean-it 2>/dev/null
rbd pool init lease

/usr/bin/python3 -B -u "$(dirname "$0")/lease_stock.py" lease "$T"

say "the OSD has seen a lock's assertion and a watch's ping in one request"
ceph daemon "$T/osd/0.asok" dump_historic_ops | grep -m1 'call lock.assert_locked.*watch ping' || die "no lease was renewed"
say ok
