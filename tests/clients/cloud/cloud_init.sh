#!/usr/bin/env bash
# Debian with cloud-init boots by BIOS and by UEFI. Inside the guests: key, host name, routes, swap, ephemeral
# disk, a read-only volume, and the metadata service. CLOUD_IMAGES may name a folder with bios.qcow2 and uefi.qcow2.
# loligo-only
# needs-openstack
# needs-libvirt
# downloads
# limit-seconds: 1800
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
HERE=$(cd "$(dirname "$0")" && pwd)

# Sockets need a short path.
CLOUD=$(mktemp -d /tmp/cloud_init.XXXXXX)
cleanup() {
  local status=$?
  [ $status = 0 ] || tail -n 40 "$CLOUD"/log/{cloud,agent}.log "$CLOUD"/agent/servers/*/console.log || :
  "$LOLIGO" down --dir "$CLOUD" >/dev/null || :
  rm -rf "$CLOUD" "$T"
  [ $status = 0 ] || echo "FAILED: $0 (exit $status)"
}
trap cleanup EXIT

if [ -z "${CLOUD_IMAGES:-}" ]; then
  say "two images"
  /usr/bin/python3 -B "$HERE/support/debian_images.py" "$T"
fi
say "a cloud"
"$LOLIGO" up --dir "$CLOUD" --cloud --ceph-conf "$CEPH_CONF" >/dev/null
for firmware in ${FIRMWARES:-bios uefi}; do
  say "a guest by $firmware"
  PYTHONPATH=$HERE/.. /usr/bin/python3 -B "$HERE/cloud_init.py" "$CLOUD" "${CLOUD_IMAGES:-$T}/$firmware.qcow2" "$firmware" "$T"
done
say "ok"
