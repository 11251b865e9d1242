# shellcheck shell=bash
# For a saved cluster whose records have paths, such as that of its backup store. It always lies in the same folder,
# which is a mount of the script's own.
[ -n "${HAS_FIXED_FOLDER:-}" ] || HAS_FIXED_FOLDER=1 exec unshare --net --uts --mount bash "$0" "$@"
unset HAS_FIXED_FOLDER
hostname saved
ip link set lo up

# shellcheck source=tests/clients/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../lib.sh"
# shellcheck source=tests/clients/mixed/support/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

mount --bind "$T" /mnt
D=/mnt/saved
export CEPH_CONF=$D/ceph.conf no_proxy=127.0.0.1 PATH=$PATH:/usr/sbin
unset "${!OS_@}"

clean_up() {
  local status=$? conf
  [ $status = 0 ] || { tail -n 15 "$D"/log/* || :; echo "FAILED: $0 (exit $status)"; }
  for conf in "$D"/{,clusters/*/}ceph.conf; do
    [ ! -e "$conf" ] || "$LOLIGO" down --dir "${conf%/*}" >/dev/null || :
  done
  rm -rf "$T"
}
trap clean_up EXIT
