#!/usr/bin/env bash
# `loligo takeover` turns a cluster of Ceph 18's packages into loligo, while clients run and the command is killed.
# loligo-only
# needs-stock-daemons
# needs-ceph-18
# limit-seconds: 1200
CEPH_ROOT=$CEPH_18
# shellcheck source=tests/clients/takeover/support/forward.sh
. "$(dirname "$0")/support/forward.sh"
