#!/usr/bin/env bash
# Our OSDs under a monitor of Ceph 18, then its OSDs and clients under our monitor.
# loligo-only
# needs-ceph-18
# limit-seconds: 600
export DEBIAN_13=$CEPH_18 RELEASE=reef
# shellcheck source=tests/clients/debian13/support/lib.sh
. "$(dirname "$0")/support/lib.sh"
