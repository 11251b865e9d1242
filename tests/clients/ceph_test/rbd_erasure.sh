#!/usr/bin/env bash
# Ceph 20's C++ tests of librbd, with the images' data in an erasure coded pool.
# loligo-only
# needs-ceph-20
# limit-seconds: 3000
RELEASES=20
# shellcheck source=tests/clients/ceph_test/lib.sh
. "$(dirname "$0")/lib.sh"

ceph osd erasure-code-profile set two-one k=2 m=1 crush-failure-domain=osd
ceph osd pool create shards 4 4 erasure two-one
ceph osd pool set shards allow_ec_overwrites true
ceph osd pool application enable shards rbd
echo "rbd default data pool = shards" >>"$D/ceph.conf"

RBD_FEATURES=61 compare librbd
[ "$(ceph pg ls-by-pool shards -f json | json 'sum(pg["stat_sum"]["num_write"] for pg in d["pg_stats"])')" -gt 0 ] ||
  die "no case has written to the erasure coded pool"
