#!/usr/bin/env bash
# What interrupted runs and removed schedules leave is cleaned up, and restore-all takes the newest data.
# loligo-only
# limit-seconds: 300
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/steward/lib.sh
. "$(dirname "$0")/lib.sh"

own_cluster --osds 1 --osd-size 8G
mkdir -m 700 "$OWN/cloud" && printf '[identity]\npassword_hash_rounds = 4\n' >"$OWN/cloud/cloud.conf"
# Its administrator works in another project than `admin`.
printf '[oslo_policy]\nenforce_new_defaults = false\n' >>"$OWN/cloud/cloud.conf"
"$LOLIGO" up --dir "$OWN" --cloud --fake-hypervisor --steward >/dev/null
/usr/bin/python3 "$HERE/leftovers.py"
say ok
