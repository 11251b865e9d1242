#!/usr/bin/env bash
# Our OSDs under a monitor of Ceph 20, then its OSDs and clients under our monitor.
# loligo-only
# needs-ceph-20
# limit-seconds: 600
export DEBIAN_13=$CEPH_20 RELEASE=tentacle
# shellcheck source=tests/clients/debian13/support/lib.sh
. "$(dirname "$0")/support/lib.sh"
