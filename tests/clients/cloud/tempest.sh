#!/usr/bin/env bash
# Debian's tempest against a cloud with a fake hypervisor: see tempest_run.py.
# Without arguments it runs a part of each service; with LOLIGO_LONG=1 all tests of the five groups.
# loligo-only
# needs-tempest
# limit-seconds: 900
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"

# Sockets lie below this folder, so its path must be short.
D=$(mktemp -d /tmp/tempest.XXXXXX)
clean_up() {
  local status=$?
  [ $status = 0 ] || { grep -h -E 'ERROR|panicked' "$D"/log/{cloud,agent}*.log | tail -n 10; echo "FAILED: $0 (exit $status)"; }
  "$LOLIGO" down --dir "$D" >/dev/null 2>&1 || :
  [ -z "${KEEP_LOGS:-}" ] || cp -r "$D/log/." "$KEEP_LOGS"
  rm -rf "$T" "$D"
}
trap clean_up EXIT
unset CEPH_CONF

"$LOLIGO" up --dir "$D" --osds 1 --osd-size 8G >/dev/null
mkdir -m 700 "$D/cloud"
cp "$HERE/support/tempest_cloud.conf" "$D/cloud/cloud.conf"
"$LOLIGO" up --dir "$D" --cloud --fake-hypervisor --fake-vcpus 256 --fake-memory 256G >/dev/null

if [ $# = 0 ]; then
  if [ -n "${LOLIGO_LONG:-}" ]; then set -- identity image volume compute network; else set -- "$HERE/support/tempest_short.txt"; fi
fi
PYTHONPATH=$HERE/.. /usr/bin/python3 -B "$HERE/tempest_run.py" "$D" "$@"
say ok
