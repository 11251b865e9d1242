#!/usr/bin/env bash
# Restores that are refused, killed halfway or lose their source: each disk stays whole, as it was or as it was saved.
# loligo-only
# limit-seconds: 900
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/steward/lib.sh
. "$(dirname "$0")/lib.sh"

own_cluster --osds 1 --osd-size 8G
mkdir -m 700 "$OWN/cloud" && printf '[identity]\npassword_hash_rounds = 4\n' >"$OWN/cloud/cloud.conf"
"$LOLIGO" up --dir "$OWN" --cloud --fake-hypervisor --steward >/dev/null
/usr/bin/python3 "$HERE/restores.py" images histories get_back servers stock_actions volumes
say ok
