#!/usr/bin/env bash
# What network_features.sh shows in namespaces, in a real guest: see network_guest.py.
# loligo-only
# limit-seconds: 600
# needs-libvirt
# boots-guests
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
HERE=$(cd "$(dirname "$0")" && pwd)

# Sockets lie below this folder, so its path must be short.
D=$(mktemp -d /tmp/network_guest.XXXXXX)
finish() {
  local status=$?
  [ $status = 0 ] || tail -n 12 "$D"/log/{cloud,agent}.log "$D"/agent/servers/*/console.log || :
  "$LOLIGO" down --dir "$D" >/dev/null && rm -rf "$D" "$T"
  [ $status = 0 ] || echo "FAILED: $0 (exit $status)"
}
trap finish EXIT
unset CEPH_CONF
"$LOLIGO" up --dir "$D" --osds 1 --osd-size 4G --cloud >/dev/null
PYTHONPATH=$HERE/.. /usr/bin/python3 -B "$HERE/network_guest.py" "$D"
say "ok"
