#!/usr/bin/env bash
# `loligo takeover` moves a file system and plain pools of Ceph 20 with all their snapshots, and takes them back.
# loligo-only
# needs-stock-daemons
# needs-ceph-20
# limit-seconds: 1200
CEPH_ROOT=$CEPH_20 HAS_CHARMAP=true HAS_VOLUMES=true
# shellcheck source=tests/clients/takeover/support/files.sh
. "$(dirname "$0")/support/files.sh"
