#!/usr/bin/env bash
# The whole cloud with real guests, on the cluster of CEPH_CONF: the stock `openstack` client boots a server from a volume, logs in, backs a volume up, and deletes everything.
# limit-seconds: 600
# needs-openstack
# needs-libvirt
. "$(dirname "$0")/lib.sh"
HERE=$(cd "$(dirname "$0")" && pwd)
# Sockets lie below this folder, so its path must be short.
D=$(mktemp -d /tmp/o_guest.XXXXXX)
trap 'status=$?; [ $status = 0 ] || tail -n 12 "$D"/log/{cloud,agent}.log "$D"/agent/servers/*/console.log || :
  "$LOLIGO" down --dir "$D" >/dev/null && rm -rf "$D" "$T"; [ $status = 0 ] || echo "FAILED: $0 (exit $status)"' EXIT
say "one command"
# An earlier script may have left these users, with other rights.
for user in cinder glance; do ceph auth rm client.$user >/dev/null 2>&1 || :; done
"$LOLIGO" up --dir "$D" --cloud --ceph-conf "$CEPH_CONF" >"$T/next"
same "$(stat -c %a "$D/openrc" "$D/clouds.yaml" | xargs)" "600 600" "rights of the logins"
LIBVIRT_DEFAULT_URI=$(sed -n "s/.*virsh --connect '\(.*\)' list.*/\1/p" "$T/next") /usr/bin/python3 -B "$HERE/o_guest.py" "$D" "$LOLIGO" "$T"
say "ok"
