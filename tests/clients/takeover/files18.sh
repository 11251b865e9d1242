#!/usr/bin/env bash
# `loligo takeover` moves a file system and plain pools of Ceph 18 with all their snapshots, and takes them back.
# loligo-only
# needs-stock-daemons
# needs-ceph-18
# limit-seconds: 1200
CEPH_ROOT=$CEPH_18 HAS_CHARMAP=false
# The modules of Debian's manager 18 do not load.
HAS_VOLUMES=false
# shellcheck source=tests/clients/takeover/support/files.sh
. "$(dirname "$0")/support/files.sh"
