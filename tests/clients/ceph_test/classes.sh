#!/usr/bin/env bash
# Ceph's C++ tests of the object classes.
# loligo-only
# needs-ceph-18
# needs-ceph-20
# limit-seconds: 600
# shellcheck source=tests/clients/ceph_test/lib.sh
. "$(dirname "$0")/lib.sh"

programs=(cls_{cas,cmpomap,hello,journal,lock,log,numops,rbd,refcount})
[ "$RELEASE" -lt 20 ] || programs+=(cls_user neocls_{log,version})
compare "${programs[@]}"
