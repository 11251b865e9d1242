#!/usr/bin/env bash
# A cloud whose OSDs are full says so, lets people delete, and goes on when there is room.
# loligo-only
# limit-seconds: 300
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"

clean_up() {
  local status=$?
  "$LOLIGO" down --dir "$T/c" >/dev/null 2>&1 || :
  [ $status = 0 ] || { tail -n 20 "$T/c/log/cloud.log"; echo "FAILED: $0 (exit $status)"; }
  rm -rf "$T"
}
trap clean_up EXIT
"$LOLIGO" up --dir "$T/c" --osds 2 --osd-size 256M --cloud --fake-hypervisor >/dev/null
CEPH_CONF=$T/c/ceph.conf PYTHONPATH=$(dirname "$0")/.. /usr/bin/python3 -B "$(dirname "$0")/full_storage.py" "$T/c"
say ok
