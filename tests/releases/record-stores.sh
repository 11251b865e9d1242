#!/usr/bin/env bash
# Records the saved stores of a release, as root: record-stores.sh RELEASE PROGRAM
# It writes stores.tar.xz, block-db.tar.xz, encrypted.tar.xz, level-4.tar.xz and level-5.tar.xz into the folder RELEASE
# beside itself.
# A release is recorded once. The keys in these files protect nothing.
if [ "${HOSTNAME:-}" != saved ]; then
  exec unshare --net --uts bash -c 'hostname saved; ip link set lo up; HOSTNAME=saved exec bash "$@"' - "$0" "$@"
fi
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../clients/lib.sh"
# shellcheck source=tests/clients/mixed/support/lib.sh
. "$HERE/../clients/mixed/support/lib.sh"
RELEASE=$1 PROGRAM=$2 D=/tmp/loligo-saved
export LOLIGO=$PROGRAM CEPH_CONF=$D/ceph.conf
mkdir "$D"
trap '"$PROGRAM" down --dir "$D"; rm -rf "$D" "$T"' EXIT

small_cluster "$PROGRAM" 1 --port 16789 --no-osds
"$PROGRAM" up --dir "$D" --osds 3 --osd-size 256M --fs
small_cloud "$PROGRAM"
scripts=(contents services level_3)
for script in "${scripts[@]}"; do python "$script.py" fill "$D"; done
pg=$(exported_pg) osd=$(exported_osd)
# A clean stop writes a checkpoint. What follows stays in the journal, because the daemons are killed.
stop TERM osd.{0,1,2}
"$PROGRAM" objectstore-tool --data-path "$D/osd/ceph-$osd" --op export --pgid "$pg" --file "$D/pg.export"
"$PROGRAM" up --dir "$D"
for script in "${scripts[@]}"; do python "$script.py" append "$D"; done
for script in "${scripts[@]}"; do python "$script.py" show "$D" >"$D/$script.json"; done
"$PROGRAM" cloud backup "$D/cloud.backup" --dir "$D/cloud"
curl -fsS -H "x-auth-token: $(cat "$D/agent/secret")" -H "x-loligo-format-level: 65535" \
  http://127.0.0.1:15000/compute/agents/saved/state | /usr/bin/python3 -m json.tool >"$HERE/$RELEASE/desired-state.json"
stop KILL agent cloud mds.a mds.b osd.{0,1,2} mon.a
"$PROGRAM" down --dir "$D"
pack "$RELEASE" stores

"$HERE/record-block-db.sh" "$RELEASE" "$PROGRAM"
"$HERE/record-encrypted.sh" "$RELEASE" "$PROGRAM"
"$HERE/record-level-4.sh" "$RELEASE" "$PROGRAM"
"$HERE/record-level-5.sh" "$RELEASE" "$PROGRAM"
