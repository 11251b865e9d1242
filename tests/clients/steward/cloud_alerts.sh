#!/usr/bin/env bash
# A host's missing bridge and an agent with an unknown secret raise alerts. Schedules take names of the cloud.
# loligo-only
# needs-debian: openssl
# limit-seconds: 300
[ -n "${HAS_NETWORK:-}" ] || HAS_NETWORK=1 exec unshare --net --pid --kill-child --mount-proc bash "$0"
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/steward/lib.sh
. "$(dirname "$0")/lib.sh"

# A real agent makes its bridges and routers in these namespaces.
ip link set lo up
mkdir -p /run/netns && mount -t tmpfs none /run/netns
own_cluster --osds 1 --osd-size 8G
mkdir -m 700 "$OWN/cloud" && printf '[identity]\npassword_hash_rounds = 4\n' >"$OWN/cloud/cloud.conf"
"$LOLIGO" up --dir "$OWN" --cloud --fake-hypervisor --steward >/dev/null
/usr/bin/python3 "$HERE/cloud_alerts.py"
say ok
