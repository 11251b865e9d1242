#!/usr/bin/env bash
# Records the saved stores of a release, as root: record-stores.sh RELEASE PROGRAM
# It writes RELEASE/stores.tar.xz beside itself. A release is recorded once. The keys in it protect nothing.
if [ "${HOSTNAME:-}" != saved ]; then
  exec unshare --net --uts bash -c 'hostname saved; ip link set lo up; HOSTNAME=saved exec bash "$@"' - "$0" "$@"
fi
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../clients/lib.sh"
# shellcheck source=tests/clients/mixed/support/lib.sh
. "$HERE/../clients/mixed/support/lib.sh"
RELEASE=$1 PROGRAM=$2 D=/tmp/loligo-saved
mkdir "$D"
trap '"$PROGRAM" down --dir "$D"; rm -rf "$D" "$T"' EXIT

if [ "$RELEASE" = 48a512d ]; then
  small_cluster "$PROGRAM" 1 --port 16789 --osds 0
  "$PROGRAM" up --dir "$D" --osds 1 --osd-size 256M
  daemons=(osd.0 mon.a)
else
  small_cluster "$PROGRAM" 1 --port 16789 --no-osds
  "$PROGRAM" up --dir "$D" --osds 1 --osd-size 256M
  small_cloud "$PROGRAM"
  daemons=(agent cloud osd.0 mon.a)
fi
python contents.py fill "$D"
# A clean stop writes a checkpoint. What follows stays in the journal, because the daemons are killed.
stop TERM osd.0
"$PROGRAM" up --dir "$D"
python contents.py append "$D"
python contents.py show "$D" >"$D/contents.json"
if [ -e "$D/cloud.json" ]; then
  curl -fsS -H "x-auth-token: $(cat "$D/agent/secret")" -H "x-loligo-format-level: 65535" \
    http://127.0.0.1:15000/compute/agents/saved/state | /usr/bin/python3 -m json.tool \
    >"$HERE/../../crates/host/host-state/tests/saved/$RELEASE-wanted.json"
fi
stop KILL "${daemons[@]}"
find "$D/log" "$D/run" "$D/crash" -mindepth 1 -delete
find "$D" -type s -delete
tar -C "$D" --sparse --hole-detection=raw --owner=0 --group=0 --numeric-owner -c . | xz -9e >"$HERE/$RELEASE/stores.tar.xz"
