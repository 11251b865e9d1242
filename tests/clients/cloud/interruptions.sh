#!/usr/bin/env bash
# The cloud is killed while it overwrites or deletes a disk, or loses its source: the old data or the new is whole.
# Arguments name the cases of interruptions.py to run; the default is all.
# loligo-only
# limit-seconds: 2400
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/cloud/api/lib.sh
. "$HERE/api/lib.sh"

fake_cloud_up <"$HERE/../../harness/tempest/cloud.conf"
PYTHONPATH=$PYTHONPATH:$HERE/support LOLIGO=$LOLIGO /usr/bin/python3 -B "$HERE/interruptions.py" "$D" "$T" "$@"
say ok
