#!/usr/bin/env bash
# The safeguards of our librbd, each in a short scene with stock's. CASES="NAME..." selects some.
# loligo-only
# needs-client-lib
# limit-seconds: 600
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"

clean_up() {
  local status=$?
  set +e
  "$LOLIGO" down --dir "$T/c" >/dev/null 2>&1
  rm -rf "$T"
  [ $status = 0 ] || echo "FAILED: $0 (exit $status)"
}
trap clean_up EXIT

# A cluster of its own, since some cases freeze its daemons.
"$LOLIGO" up --dir "$T/c" --osds 1 --osd-size 2G --no-steward >/dev/null
export CEPH_CONF=$T/c/ceph.conf
ceph config set mon mon_allow_pool_delete true

read -ra cases <<<"${CASES:-}"
/usr/bin/python3 -B -u "$(dirname "$0")/safeguards.py" "${cases[@]}"
say ok
