#!/usr/bin/env bash
# Ceph's C++ tests of libcephfs, on a replicated and on an erasure coded data pool. POOLS selects among them.
# loligo-only
# needs-ceph-18
# needs-ceph-20
# limit-seconds: 3000
# shellcheck source=tests/clients/ceph_test/lib.sh
. "$(dirname "$0")/lib.sh"

"$LOLIGO" up --dir "$(dirname "$CEPH_CONF")" --fs --no-wait >/dev/null
ceph osd erasure-code-profile set two-one k=2 m=1 crush-failure-domain=osd
is_active() { ceph mds stat | grep -q up:active; }

# new_file_system KIND: replaces the file system by an empty one, whose only data pool is of this kind.
new_file_system() {
  local meta=meta-$RELEASE-$1 data=data-$RELEASE-$1
  ceph fs fail cephfs
  ceph fs rm cephfs --yes-i-really-mean-it

  ceph osd pool create "$meta"
  if [ "$1" = erasure ]; then
    ceph osd pool create "$data" 4 4 erasure two-one
    ceph osd pool set "$data" allow_ec_overwrites true
  else
    ceph osd pool create "$data" 4 4 "$1"
  fi

  ceph fs new cephfs "$meta" "$data" --force
  wait_until $((60 * PATIENCE)) "an MDS is active" is_active
}

programs=(libcephfs{,_access,_lazyio,_newops,_reclaim,_suidsgid,_vxattr})
[ "$RELEASE" -lt 20 ] || programs+=(libcephfs_{perfcounters,snapdiff})

status=0
for kind in ${POOLS:-replicated erasure}; do
  say "Ceph $RELEASE, data pool: $kind"
  new_file_system "$kind"
  compare "${programs[@]}" || status=1
done
[ $status = 0 ]
