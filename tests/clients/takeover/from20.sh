#!/usr/bin/env bash
# `loligo takeover` turns a cluster of Ceph 20, laid out by cephadm, into loligo, while clients run and the command is killed.
# loligo-only
# needs-stock-daemons
# needs-ceph-20
# limit-seconds: 1200
CEPH_ROOT=$CEPH_20 LAYOUT=cephadm
# shellcheck source=tests/clients/takeover/support/forward.sh
. "$(dirname "$0")/support/forward.sh"
