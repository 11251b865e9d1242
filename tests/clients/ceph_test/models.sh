#!/usr/bin/env bash
# Ceph's random operations against a model: `ceph_test_rados` and librbd's fsx, on replicated and erasure coded pools.
# loligo-only
# needs-ceph-18
# needs-ceph-20
# limit-seconds: 900
# shellcheck source=tests/clients/ceph_test/lib.sh
. "$(dirname "$0")/lib.sh"

OPERATIONS=${OPERATIONS:-500}
SEED=${SEED:-$((RANDOM + 1))}
REPLICATED=replicated$RELEASE
APPENDS=appends$RELEASE
OVERWRITES=overwrites$RELEASE

ceph osd erasure-code-profile set two-one k=2 m=1 crush-failure-domain=osd
ceph osd pool create "$REPLICATED" 4
for pool in "$APPENDS" "$OVERWRITES"; do ceph osd pool create "$pool" 4 4 erasure two-one; done
ceph osd pool set "$OVERWRITES" allow_ec_overwrites true

quietly() { in_root "$@" >"$T/output" 2>&1 || die "$*: $(tail -n 30 "$T/output")"; }

# objects POOL FLAG...
objects() {
  say "Ceph $RELEASE: ceph_test_rados on $1"
  quietly ceph_test_rados --pool "$@" --max-ops "$OPERATIONS" --objects 40 --max-in-flight 16 \
    --size 400000 --min-stride-size 40000 --max-stride-size 80000 \
    --op read 100 --op append 50 --op delete 30 --op copy_from 30 --op setattr 25 --op rmattr 25 \
    --op snap_create 30 --op snap_remove 30 --op rollback 30
}
# No `--op watch`: its watcher acknowledges no notify, so each would wait for its timeout of ten minutes.
objects "$REPLICATED" --op write 100 --op write_excl 30 --op writesame 30
objects "$APPENDS" --ec-pool --op append_excl 30
objects "$OVERWRITES" --no-omap --no-sparse --op write 100

# image NAME
image() {
  say "Ceph $RELEASE: fsx on $1, with the seed $SEED"
  quietly ceph_test_librbd_fsx -W -R -S "$SEED" -N "$OPERATIONS" -l 9000000 "$REPLICATED" "$1"
  grep -q 'A-OK' "$T/output" || die "fsx: $(tail -n 30 "$T/output")"
}
image replicated
"$LOLIGO" rbd config pool set "$REPLICATED" rbd_default_data_pool "$OVERWRITES"
image erasure-coded
