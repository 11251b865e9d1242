#!/usr/bin/env bash
# The cloud's metrics agree with its API, and its audit log tells who changed what.
# loligo-only
# limit-seconds: 120
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"

clean_up() {
  local status=$?
  [ $status = 0 ] || { tail -n 12 "$T"/c/log/cloud*.log || :; echo "FAILED: $0 (exit $status)"; }
  "$LOLIGO" down --dir "$T/c" >/dev/null || :
  rm -rf "$T"
}
trap clean_up EXIT
"$LOLIGO" up --dir "$T/c" --osds 1 --osd-size 256M --cloud --fake-hypervisor --tls >/dev/null
# shellcheck source=/dev/null
. "$T/c/openrc"
/usr/bin/python3 -B "$(dirname "$0")/monitoring.py" "$T/c"
say ok
