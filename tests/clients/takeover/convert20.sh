#!/usr/bin/env bash
# Our monitors go on with the stores of Ceph 20's, while its OSDs, MDSs and a client run.
# loligo-only
# needs-stock-daemons
# needs-ceph-20
# limit-seconds: 900
CEPH_ROOT=$CEPH_20
# shellcheck source=tests/clients/takeover/support/convert.sh
. "$(dirname "$0")/support/convert.sh"
