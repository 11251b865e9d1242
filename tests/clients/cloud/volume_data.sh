#!/usr/bin/env bash
# The bytes of encrypted, reimaged and imported volumes, as stock's rbd and qemu-img read them: see volume_data.py.
# loligo-only
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/cloud/api/lib.sh
. "$HERE/api/lib.sh"

fake_cloud_up <"$HERE/../../harness/tempest/cloud.conf"
PYTHONPATH=$PYTHONPATH:$HERE/support LOLIGO=$LOLIGO /usr/bin/python3 -B "$HERE/volume_data.py" "$D" "$T"
say ok
