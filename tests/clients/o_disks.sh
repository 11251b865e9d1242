#!/usr/bin/env bash
# The stock `openstack`, `cinder` and `glance` clients with our image and volume services: files that go in and out, volumes by copy-on-write, snapshots, backups, and what lies in RBD afterwards.
# limit-seconds: 400
# needs-openstack
. "$(dirname "$0")/lib.sh"
HERE=$(cd "$(dirname "$0")" && pwd)
trap 'status=$?; [ ! -e "$T/cloud/cloud.pid" ] || kill "$(cat "$T/cloud/cloud.pid")" 2>/dev/null; [ $status = 0 ] || tail -20 "$T/cloud/cloud.log"; for p in $MADE; do ceph osd pool rm $p $p --yes-i-really-really-mean-it >/dev/null 2>&1; done; rm -rf "$T"; [ $status = 0 ] || echo "FAILED: $0 (exit $status)"' EXIT
MADE=
say "pools and users of the article"
for p in volumes images backups; do
  ceph osd pool ls | grep -qx $p || { ceph osd pool create $p 16 >/dev/null 2>&1; MADE="$MADE $p"; }
  ceph osd pool application enable $p rbd >/dev/null 2>&1 || true
done
mkdir "$T/cloud"
for u in "cinder profile rbd pool=volumes, profile rbd pool=backups, profile rbd-read-only pool=images" "glance profile rbd pool=images"; do
  ceph auth get-or-create "client.${u%% *}" mon 'profile rbd' osd "${u#* }" -o "$T/ceph.client.${u%% *}.keyring" >/dev/null
done
{ grep -v '^ *keyring' "$CEPH_CONF"; printf '[client.cinder]\nkeyring = %s\n[client.glance]\nkeyring = %s\n' "$T/ceph.client.cinder.keyring" "$T/ceph.client.glance.keyring"; } >"$T/ceph.conf"
"$LOLIGO" cloud --dir "$T/cloud" --listen 127.0.0.1:0 --ceph-conf "$T/ceph.conf"
# 70 MiB with holes, and an end that is no whole object.
head -c 20M /dev/urandom >"$T/file"; truncate -s 60M "$T/file"; head -c 10000001 /dev/urandom >>"$T/file"
/usr/bin/python3 "$HERE/o_disks.py" "$T/cloud" "$LOLIGO" "$T"
say "nothing is left in RBD"
is_empty() { [ -z "$(rbd ls "$1"; rbd trash ls --all "$1")" ]; }
for p in $MADE; do wait_until 60 "pool $p is empty" is_empty "$p"; done
say "ok"
