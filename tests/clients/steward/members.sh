#!/usr/bin/env bash
# A project's users list and restore its backups by the API, and see no other project's. With LOLIGO_LONG=1 also
# volumes that change hands, stores that fail, backups without the newer tags, the limits, and a killed steward.
# loligo-only
# needs-debian: restic
# limit-seconds: 600
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/steward/lib.sh
. "$(dirname "$0")/lib.sh"

own_cluster --osds 1 --osd-size 8G
mkdir -m 700 "$OWN/cloud" && printf '[identity]\npassword_hash_rounds = 4\n' >"$OWN/cloud/cloud.conf"
"$LOLIGO" up --dir "$OWN" --cloud --fake-hypervisor --fake-vcpus 16 --fake-memory 16G --steward --empty >/dev/null
/usr/bin/python3 "$HERE/members.py"
say ok
