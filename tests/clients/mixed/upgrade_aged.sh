#!/usr/bin/env bash
# The stores that release 0.5 has let swell with age heal after the upgrade: maps are trimmed, and a purge writes little.
# EPOCHS scales it down. That release keeps up to 20,000 maps.
# limit-seconds: 2400
# loligo-only
# needs-release: 0.5
# shellcheck source=tests/clients/osd/support/aging.sh
. "$(dirname "$0")/../osd/support/aging.sh"

EPOCHS=${EPOCHS:-30000}

can_finalize() { ceph format-level status | grep -q "can be finalized"; }

say "the release ages a cluster"
LOLIGO=$RELEASED young_cluster
aging age "$EPOCHS"
! keeps_few_maps 0 1 || die "the release has trimmed its maps, so nothing is left to heal"
say "it keeps the epochs $(oldest_epoch) to $(epoch), and a removal costs this"
aging purge data

say "the daemons are upgraded one by one, and the upgrade is finalized"
stop TERM mon.a
daemon mon.a
for id in 0 1; do
  stop_osds TERM $id
  start_osds $id
  settle
done
soon "the upgrade cannot be finalized" can_finalize
ceph format-level finalize

say "the maps are trimmed"
wait_for_few_maps

say "a removal costs as little as in a pool without a history"
new_pool fresh 8
aging purge fresh >"$T/fresh.json"
aging purge data >"$T/aged.json"
costs_as_little "$T/fresh.json" "$T/aged.json"

say "the kept snapshots are there, also after a crash"
aging check
stop KILL mon.a osd.0 osd.1
daemon mon.a
start_osds 0 1
aging check
say ok
