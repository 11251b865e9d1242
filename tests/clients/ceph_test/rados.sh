#!/usr/bin/env bash
# Ceph's C++ tests of librados, on replicated and erasure coded pools.
# loligo-only
# needs-ceph-18
# needs-ceph-20
# limit-seconds: 2400
# shellcheck source=tests/clients/ceph_test/lib.sh
. "$(dirname "$0")/lib.sh"

programs=(rados_api_{aio,cmd,io,lock,misc,service,snapshots,stat,watch_notify}{,_pp})
programs+=(rados_api_{asio,c_read_operations,c_write_operations,list,pool})
if [ "$RELEASE" -ge 20 ]; then
  programs+=(neorados_{cls,cmd,ec_io,ec_list,io,list,misc,pool,read_operations,snapshots,watch_notify,write_operations})
fi
compare "${programs[@]}"
