#!/usr/bin/env bash
# Debian's tempest against a cloud with a fake hypervisor: see tempest_run.py.
# Without arguments it runs a part of each service; with LOLIGO_LONG=1 all tests of the six groups.
# loligo-only
# needs-tempest
# limit-seconds: 900
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/cloud/api/lib.sh
. "$HERE/api/lib.sh"

say "the judge fails on planted faults"
/usr/bin/python3 -B "$HERE/api/suite_test.py"

fake_cloud_up <"$HERE/support/tempest_cloud.conf"
if [ $# = 0 ]; then
  if [ -n "${LOLIGO_LONG:-}" ]; then set -- identity image volume compute network trunk; else set -- "$HERE/support/tempest_short.txt" trunk; fi
fi
/usr/bin/python3 -B "$HERE/tempest_run.py" "$D" "$@"
say ok
