#!/usr/bin/env bash
# `loligo takeover` turns a cluster of Ceph 16's packages into loligo, while clients run and the command is killed.
# loligo-only
# needs-stock-daemons
# limit-seconds: 1200
CEPH_ROOT=''
# shellcheck source=tests/clients/takeover/support/forward.sh
. "$(dirname "$0")/support/forward.sh"
