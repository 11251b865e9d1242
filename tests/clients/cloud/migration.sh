#!/usr/bin/env bash
# Stock's client moves servers between three fake hosts, and `loligo cloud host drain` empties one.
# loligo-only
# needs-openstack
# limit-seconds: 240
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"

D=$T/c
clean_up() {
  local status=$?
  [ $status = 0 ] || { tail -n 15 "$D"/log/{cloud,agent}* || :; echo "FAILED: $0 (exit $status)"; }
  "$LOLIGO" down --dir "$D" >/dev/null || :
  rm -rf "$T"
}
trap clean_up EXIT
unset CEPH_CONF
"$LOLIGO" up --dir "$D" --osds 1 --osd-size 256M --cloud --fake-hypervisor --hosts 3 --fake-memory 64G >/dev/null
PYTHONPATH=$HERE/.. /usr/bin/python3 -B "$HERE/migration.py" "$D"
say ok
