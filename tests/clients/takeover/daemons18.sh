#!/usr/bin/env bash
# A takeover of Ceph 18 under cephadm's units fails and is killed while no monitor runs.
# loligo-only
# needs-stock-daemons
# needs-ceph-18
# limit-seconds: 900
CEPH_ROOT=$CEPH_18 LAYOUT=cephadm
# shellcheck source=tests/clients/takeover/support/daemons.sh
. "$(dirname "$0")/support/daemons.sh"
