#!/usr/bin/env bash
# Outside the checkout, an installed program boots a server. It is the one in the Debian package $PACKAGE, whose
# guest loads the package's client library, or else $PROGRAM alone. Nothing is installed on this machine.
# loligo-only
# needs-openstack
# needs-libvirt
# needs-package
# limit-seconds: 900
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
[ -n "${PACKAGE:-}${PROGRAM:-}" ] || die "neither PACKAGE nor PROGRAM is set"

# Sockets need a short path, and QEMU's user must reach the library.
WORK=$(mktemp -d /tmp/installed.XXXXXX)
chmod 755 "$WORK"
CLOUD=$WORK/cloud
LIBRARY=$WORK/root/usr/lib/loligo/libloligo-client.so
cleanup() {
  local status=$?
  [ $status = 0 ] || tail -n 12 "$CLOUD"/log/{cloud,agent}.log "$CLOUD"/agent/servers/*/console.log || :
  [ ! -e "$CLOUD/ceph.conf" ] || loligo down --dir "$CLOUD" >/dev/null
  rm -rf "$WORK" "$T"
  [ $status = 0 ] || echo "FAILED: $0 (exit $status)"
}
trap cleanup EXIT

if [ -n "${PACKAGE:-}" ]; then
  dpkg-deb --extract "$PACKAGE" "$WORK/root"
else
  install -D "$PROGRAM" "$WORK/root/usr/bin/loligo"
fi
cd "$WORK"
PATH=$WORK/root/usr/bin:$PATH
unset CEPH_CONF CEPH_ARGS LD_LIBRARY_PATH "${!OS_@}"

up() { loligo up --dir "$CLOUD" --cloud "$@" >"$T/up"; }
status_is() { [ "$(openstack server show -f value -c status one)" = "$1" ]; }
has_booted() { grep -qs 'one is ready' "$CLOUD/agent/servers/$SERVER/console.log"; }
# The files of librbd, stock's or ours, that the guest's QEMU has mapped.
mapped() { grep -oE '/\S*(librbd|libloligo-client)\.so\S*' "/proc/$(pgrep -of "qemu-system.*$SERVER")/maps" | sort -u; }
has_stock_library() { [[ $(mapped) =~ ^/usr/lib/[^/]*-linux-gnu/librbd\.so[.0-9]*$ ]]; }

say "up"
if [ -n "${PACKAGE:-}" ]; then
  same "$(cd root && find . -name 'librbd*' -o -name 'librados*' -o -name 'ld.so*' | sort | xargs)" \
    "./usr/lib/loligo/librados.so.2 ./usr/lib/loligo/librbd.so.1" "libraries in the package"
else
  expect_fail 1 'no client library is installed' up --client-lib
fi
up
# shellcheck source=/dev/null
. "$CLOUD/openrc"
export CEPH_CONF=$CLOUD/ceph.conf

say "a server boots from a volume"
SERVER=$(openstack server create --flavor m1.tiny --image tiny --boot-from-volume 1 --network private \
  --wait -f value -c id one | xargs)
wait_until $((300 * PATIENCE)) "the guest has booted" has_booted
if [ -z "${PACKAGE:-}" ]; then
  has_stock_library || die "QEMU has mapped: $(mapped)"
  say ok
  exit
fi
same "$(mapped)" "$LIBRARY" "the library of QEMU"

say "the program's own package has its library, too"
dpkg-deb --fsys-tarfile "$(loligo package --uncompressed --out "$T")" | tar -xO ./usr/lib/loligo/libloligo-client.so |
  cmp - "$LIBRARY"

say "without the library, the guest does not start"
mv "$LIBRARY" "$T"
expect_fail 1 'guests cannot load the client library' up
openstack server reboot --hard one
wait_until $((60 * PATIENCE)) "the server is off" status_is SHUTOFF
grep -q 'guests cannot load the client library' "$CLOUD/log/agent.log" || die "the agent names no reason"
! pgrep -f "qemu-system.*$SERVER" || die "the guest runs"

say "with the setting off, the guest gets stock's library"
up --no-client-lib
# Only a new cloud gets the library without asking.
mv "$T/${LIBRARY##*/}" "$LIBRARY"
up
! grep client_lib "$CLOUD/cloud.json" || die "cloud.json still has the setting"
wait_until $((60 * PATIENCE)) "the server is active" status_is ACTIVE
has_stock_library || die "QEMU has mapped: $(mapped)"
say ok
