#!/usr/bin/env bash
# The stock `openstack` client with our compute service: a host without a hypervisor, servers from images and volumes, everything that can be done to them, and what lies in RBD meanwhile.
# limit-seconds: 400
# loligo-only
# needs-openstack
. "$(dirname "$0")/lib.sh"
HERE=$(cd "$(dirname "$0")" && pwd)
trap 'status=$?; for p in "$T/cloud/cloud" "$T/host/agent"; do [ ! -e "$p.pid" ] || kill "$(cat "$p.pid")" 2>/dev/null; [ $status = 0 ] || tail -20 "$p.log"; done; for p in $MADE; do ceph osd pool rm $p $p --yes-i-really-really-mean-it >/dev/null 2>&1; done; rm -rf "$T"; [ $status = 0 ] || echo "FAILED: $0 (exit $status)"' EXIT
MADE=
say "pools and users of the article"
for p in volumes images backups vms; do
  ceph osd pool ls | grep -qx $p || { ceph osd pool create $p 16 >/dev/null 2>&1; MADE="$MADE $p"; }
  ceph osd pool application enable $p rbd >/dev/null 2>&1 || true
done
mkdir "$T/cloud"
for u in "cinder profile rbd pool=volumes, profile rbd pool=vms, profile rbd pool=backups, profile rbd-read-only pool=images" "glance profile rbd pool=images"; do
  # (Another script may have made the user, with fewer rights.)
  ceph auth get-or-create "client.${u%% *}" >/dev/null
  ceph auth caps "client.${u%% *}" mon 'profile rbd' osd "${u#* }" >/dev/null 2>&1
  ceph auth get "client.${u%% *}" -o "$T/ceph.client.${u%% *}.keyring" >/dev/null 2>&1
done
{ grep -v '^ *keyring' "$CEPH_CONF"; printf '[client.cinder]\nkeyring = %s\n[client.glance]\nkeyring = %s\n' "$T/ceph.client.cinder.keyring" "$T/ceph.client.glance.keyring"; } >"$T/ceph.conf"
"$LOLIGO" cloud --dir "$T/cloud" --listen 127.0.0.1:0 --ceph-conf "$T/ceph.conf"
head -c 5000000 /dev/urandom >"$T/file"
/usr/bin/python3 "$HERE/o_servers.py" "$T/cloud" "$LOLIGO" "$T"
say "nothing is left in RBD"
is_empty() { [ -z "$(rbd ls "$1"; rbd trash ls --all "$1")" ]; }
for p in $MADE; do wait_until 60 "pool $p is empty" is_empty "$p"; done
say "ok"
