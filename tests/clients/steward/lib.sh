# shellcheck shell=bash
# For the steward's scripts, which source ../lib.sh first.

HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
export PYTHONPATH=$HERE:$HERE/..:$HERE/../cloud/support${PYTHONPATH:+:$PYTHONPATH} PYTHONDONTWRITEBYTECODE=1 no_proxy=127.0.0.1,localhost T

# own_cluster FLAG...: a cluster of `loligo up` in $OWN, which goes with the script.
own_cluster() {
  # Sockets lie below this folder, so its path must be short.
  OWN=$(mktemp -d /tmp/steward.XXXXXX)
  trap own_cluster_down EXIT
  "$LOLIGO" up --dir "$OWN" "$@" >/dev/null </dev/null
  export OWN CEPH_CONF=$OWN/ceph.conf
}

own_cluster_down() {
  local status=$?
  [ $status = 0 ] || { tail -n 30 "$OWN"/log/steward* || :; echo "FAILED: $0 (exit $status)"; }
  "$LOLIGO" down --dir "$OWN" >/dev/null 2>&1 || :
  rm -rf "$T" "$OWN"
}

# use_libguestfs: its appliance is emulated, and has the kernel of `needs-kernel`. This machine may have none.
use_libguestfs() {
  local version
  version=$(ls "$GUEST_KERNEL/lib/modules")
  export SUPERMIN_KERNEL=$GUEST_KERNEL/boot/vmlinuz-$version SUPERMIN_MODULES=$GUEST_KERNEL/lib/modules/$version
  export LIBGUESTFS_BACKEND_SETTINGS=force_tcg LIBGUESTFS_CACHEDIR=/var/tmp
  # supermin copies the attributes of this folder.
  mkdir -p /lib/modules
}
