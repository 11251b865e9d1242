#!/usr/bin/env bash
# Records a cluster whose only OSD has its index on block.db: record-block-db.sh RELEASE PROGRAM
[ -n "${IS_ISOLATED:-}" ] || IS_ISOLATED=1 exec unshare --net --uts bash "$0" "$@"
hostname saved
ip link set lo up
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../clients/lib.sh"
# shellcheck source=tests/clients/mixed/support/lib.sh
. "$HERE/../clients/mixed/support/lib.sh"
RELEASE=$1
D=$T/c
export LOLIGO=$2 CEPH_CONF=$D/ceph.conf
trap '"$LOLIGO" down --dir "$D"; rm -rf "$T"' EXIT

small_cluster "$LOLIGO" 1 --port 16789 --no-osds
printf 'bluestore block db create = true\nbluestore block db size = 16M\n' >>"$CEPH_CONF"
"$LOLIGO" up --dir "$D" --osds 1 --osd-size 256M
uses_block_db
python contents.py fill "$D"

# A clean stop writes the index. What follows stays in the journal, because the OSD is killed.
stop TERM osd.0
"$LOLIGO" up --dir "$D"
python contents.py append "$D"
python contents.py show "$D" >"$D/contents.json"
stop KILL osd.0 mon.a
"$LOLIGO" down --dir "$D"
pack "$RELEASE" block-db
