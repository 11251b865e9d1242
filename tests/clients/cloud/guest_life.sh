#!/usr/bin/env bash
# A real guest on encrypted volumes and our librbd is used by its console, suspended, imaged, backed up and rebuilt: see guest_life.py.
# loligo-only
# limit-seconds: 900
# needs-openstack
# needs-libvirt
# needs-client-lib
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/cloud/support/lib.sh
. "$HERE/support/lib.sh"

# Sockets lie below this folder, so its path must be short.
D=$(mktemp -d /tmp/guest_life.XXXXXX)
GUEST_LIB=$(copy_client_lib)
finish() {
  local status=$?
  [ $status = 0 ] || tail -n 12 "$D"/log/{cloud,agent}.log "$D"/agent/servers/*/console.log || :
  "$LOLIGO" down --dir "$D" >/dev/null && rm -rf "$D" "$T" "$GUEST_LIB"
  [ $status = 0 ] || echo "FAILED: $0 (exit $status)"
}
trap finish EXIT
unset CEPH_CONF
"$LOLIGO" up --dir "$D" --osds 1 --osd-size 4G --cloud --steward --client-lib "$GUEST_LIB" >"$T/up"
LIBVIRT_DEFAULT_URI=$(sed -n "s/.*virsh --connect '\(.*\)' list.*/\1/p" "$T/up") PYTHONPATH=$HERE/..:$HERE/support \
  /usr/bin/python3 -B "$HERE/guest_life.py" "$D" "$LOLIGO" "$T"
say "ok"
