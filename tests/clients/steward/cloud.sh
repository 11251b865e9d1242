#!/usr/bin/env bash
# The steward in a cloud: scheduled snapshots and backups of servers and volumes, restores, and the check of the records.
# loligo-only
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/steward/lib.sh
. "$(dirname "$0")/lib.sh"

own_cluster --osds 1 --osd-size 8G
mkdir -m 700 "$OWN/cloud" && printf '[identity]\npassword_hash_rounds = 4\n' >"$OWN/cloud/cloud.conf"
"$LOLIGO" up --dir "$OWN" --cloud --fake-hypervisor --steward >/dev/null
/usr/bin/python3 "$HERE/cloud.py"
say ok
