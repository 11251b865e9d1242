#!/usr/bin/env bash
# Servers' hardware under a real libvirt: see hardware.py.
# loligo-only
# limit-seconds: 600
# needs-openstack
# needs-libvirt
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
HERE=$(cd "$(dirname "$0")" && pwd)

# Sockets lie below this folder, so its path must be short.
D=$(mktemp -d /tmp/hardware.XXXXXX)
finish() {
  local status=$?
  [ $status = 0 ] || tail -n 12 "$D"/log/{cloud,agent}.log || :
  "$LOLIGO" down --dir "$D" >/dev/null && rm -rf "$D" "$T"
  [ $status = 0 ] || echo "FAILED: $0 (exit $status)"
}
trap finish EXIT
# An earlier script may have left these users, with other rights.
for user in cinder glance; do ceph auth rm client.$user >/dev/null 2>&1 || :; done
"$LOLIGO" up --dir "$D" --cloud --ceph-conf "$CEPH_CONF" >"$T/next"
LIBVIRT_DEFAULT_URI=$(sed -n "s/.*virsh --connect '\(.*\)' list.*/\1/p" "$T/next") PYTHONPATH=$HERE/..:$HERE/support \
  /usr/bin/python3 -B "$HERE/hardware.py" "$D" "$LOLIGO"
say "ok"
