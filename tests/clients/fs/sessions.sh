#!/usr/bin/env bash
# Sessions and caps by libcephfs: a gateway's reclaim, lazy I/O, and sockets that break.
# loligo-only
# needs-stock-mds
# limit-seconds: 120
# shellcheck source=tests/clients/fs/lib.sh
. "$(dirname "$0")/lib.sh"

fs_up
mds_start a
await_active a
/usr/bin/python3 "$(dirname "$0")/sessions.py" "$(mds_infos | jq -r '.addrs.addrvec[0].addr | split(":")[-1]')"
same "$(ceph osd blocklist ls 2>/dev/null | wc -l)" 1 "the blocklist, with the first gateway"
say ok
