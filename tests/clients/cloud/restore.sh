#!/usr/bin/env bash
# A restored or recovered cloud shuts its former members out of the storage and the hosts: see restore.py.
# loligo-only
# limit-seconds: 300
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"

D=$T/c
clean_up() {
  local status=$?
  [ $status = 0 ] || { tail -n 12 "$D"/log/{cloud,agent}*.log "$T"/*.out || :; echo "FAILED: $0 (exit $status)"; }
  "$LOLIGO" down --dir "$D" >/dev/null || :
  rm -rf "$T"
}
trap clean_up EXIT
export CEPH_CONF=$D/ceph.conf

"$LOLIGO" up --dir "$D" --osds 1 --osd-size 256M >/dev/null
mkdir "$D/cloud"
printf '[identity]\npassword_hash_rounds = 4\n' >"$D/cloud/cloud.conf"
"$LOLIGO" up --dir "$D" --cloud --fake-hypervisor --members 3 >/dev/null
PYTHONPATH=$(dirname "$0")/.. /usr/bin/python3 -B "$(dirname "$0")/restore.py" "$T"
say ok
