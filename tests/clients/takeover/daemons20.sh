#!/usr/bin/env bash
# A takeover of Ceph 20 from packages fails and is killed while no monitor runs.
# loligo-only
# needs-stock-daemons
# needs-ceph-20
# limit-seconds: 900
CEPH_ROOT=$CEPH_20
# shellcheck source=tests/clients/takeover/support/daemons.sh
. "$(dirname "$0")/support/daemons.sh"
