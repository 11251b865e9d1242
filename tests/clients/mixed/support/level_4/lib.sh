# shellcheck shell=bash
# The saved cluster with the formats of level 4. Its records have the path of its backup store, so it always lies
# in the same folder, which is a mount of the script's own.
[ -n "${SAVED_LEVEL_4:-}" ] || SAVED_LEVEL_4=1 exec unshare --net --uts --mount bash "$0" "$@"
unset SAVED_LEVEL_4
hostname saved
ip link set lo up

LEVEL_4=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$LEVEL_4/../../../lib.sh"
# shellcheck source=tests/clients/mixed/support/lib.sh
. "$LEVEL_4/../lib.sh"

mount --bind "$T" /mnt
D=/mnt/saved
export CEPH_CONF=$D/ceph.conf no_proxy=127.0.0.1 PATH=$PATH:/usr/sbin
unset "${!OS_@}"

clean_up() {
  local status=$?
  [ $status = 0 ] || { tail -n 15 "$D"/log/* || :; echo "FAILED: $0 (exit $status)"; }
  "$LOLIGO" down --dir "$D" >/dev/null || :
  rm -rf "$T"
}
trap clean_up EXIT

up() { "$LOLIGO" up --dir "$D" --steward >/dev/null; }
# level_4 ACTION: see main.py.
level_4() {
  local clients=$SUPPORT/../..
  PYTHONPATH="$SUPPORT:$clients${PYTHONPATH:+:$PYTHONPATH}" /usr/bin/python3 -B "$LEVEL_4/main.py" "$1" "$D"
}
