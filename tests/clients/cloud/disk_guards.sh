#!/usr/bin/env bash
# Others use the cloud's pools, too: they reuse names, restore from the trash and roll back. No disk loses a byte.
# LOLIGO_LONG=1 runs all cases of disk_guards.py, and arguments name some.
# loligo-only
# limit-seconds: 900
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/cloud/api/lib.sh
. "$HERE/api/lib.sh"

fake_cloud_up <"$HERE/../../harness/tempest/cloud.conf"
PYTHONPATH=$PYTHONPATH:$HERE/support LOLIGO=$LOLIGO /usr/bin/python3 -B "$HERE/disk_guards.py" "$D" "$T" "$@"
say ok
