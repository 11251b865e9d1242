#!/usr/bin/env bash
# restore-all, restore --new, check --mend, a retention of snapshots and cloud restore are killed, or lose their source.
# Arguments name the parts of restores.py to run.
# loligo-only
# needs-debian: strace
# limit-seconds: 900
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/steward/lib.sh
. "$(dirname "$0")/lib.sh"

[ $# -gt 0 ] || set -- all_disks as_new mend snapshot_retention records
own_cluster --osds 1 --osd-size 8G
mkdir -m 700 "$OWN/cloud" && printf '[identity]\npassword_hash_rounds = 4\n' >"$OWN/cloud/cloud.conf"
"$LOLIGO" up --dir "$OWN" --cloud --fake-hypervisor --steward >/dev/null
/usr/bin/python3 "$HERE/restores.py" "$@"
say ok
