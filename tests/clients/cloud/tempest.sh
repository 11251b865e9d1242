#!/usr/bin/env bash
# Debian's tempest against a cloud with a fake hypervisor: see tests/harness/tempest/__main__.py.
# Without arguments it runs all tests of the six groups.
# loligo-only
# needs-tempest
# limit-seconds: 900
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/cloud/api/lib.sh
. "$HERE/api/lib.sh"

fake_cloud_up <"$HERE/../../harness/tempest/cloud.conf"
[ $# != 0 ] || set -- identity image volume compute network trunk
/usr/bin/python3 -B -m harness.tempest "$D" "$@"
say ok
