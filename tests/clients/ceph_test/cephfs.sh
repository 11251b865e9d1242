#!/usr/bin/env bash
# Ceph's C++ tests of libcephfs.
# loligo-only
# needs-ceph-18
# needs-ceph-20
# limit-seconds: 1500
# shellcheck source=tests/clients/ceph_test/lib.sh
. "$(dirname "$0")/lib.sh"

"$LOLIGO" up --dir "$(dirname "$CEPH_CONF")" --fs --no-wait >/dev/null
is_active() { ceph mds stat | grep -q up:active; }
wait_until $((60 * PATIENCE)) "an MDS is active" is_active

programs=(libcephfs{,_access,_lazyio,_newops,_reclaim,_suidsgid,_vxattr})
[ "$RELEASE" -lt 20 ] || programs+=(libcephfs_{perfcounters,snapdiff})
compare "${programs[@]}"
