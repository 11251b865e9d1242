#!/usr/bin/env bash
# Two emulated guests run on while all daemons of a release are upgraded: see support/running_guests.py.
# loligo-only
# limit-seconds: 900
# needs-release: 0.3..
# needs-libvirt
# boots-guests
if [ -z "${OUTER_NETWORK:-}" ]; then
  OUTER_NETWORK=/proc/$$/ns/net unshare --net --mount bash "$0"
  exit
fi
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/mixed/support/lib.sh
. "$HERE/support/lib.sh"

ip link set lo up
mkdir -p /run/netns
mount -t tmpfs none /run/netns
# The first `up` downloads the guests' kernel, which is all that leaves this namespace.
install -D /dev/stdin "$T/bin/apt-get" <<END
#!/bin/sh
exec nsenter --net=$OUTER_NETWORK $(command -v apt-get) "\$@"
END

# Sockets lie below this folder, so its path must be short.
D=$(mktemp -d /tmp/upgrade.XXXXXX)
clean_up() {
  local status=$?
  [ $status = 0 ] || tail -n 12 "$D"/log/{cloud,agent}.log "$D"/agent/servers/*/console.log || :
  "$LOLIGO" down --dir "$D" >/dev/null && rm -rf "$D" "$T"
  [ $status = 0 ] || echo "FAILED: $0 (exit $status)"
}
trap clean_up EXIT

unset CEPH_CONF
PATH=$T/bin:$PATH "$RELEASED" up --dir "$D" --osds 1 --osd-size 4G --cloud >/dev/null
python running_guests.py "$D"
say "ok"
