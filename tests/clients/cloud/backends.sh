#!/usr/bin/env bash
# Volumes on two pools of a loligo cluster and one of a stock cluster: see backends.py.
# loligo-only
# needs-stock-daemons
# needs-openstack
# limit-seconds: 600
# The failed host has an address that exists only in this namespace.
[ -n "${HOST_ADDRESS:-}" ] || HOST_ADDRESS=198.51.100.7 exec unshare --net bash "$0"
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/cloud/lib.sh
. "$HERE/lib.sh"

ip link set lo up
ip address add "$HOST_ADDRESS/32" dev lo
backends_up --fake-hypervisor --hosts 2 --members 3
PYTHONPATH=$HERE/..:$HERE/support${PYTHONPATH:+:$PYTHONPATH} /usr/bin/python3 -B "$HERE/backends.py" "$D" "$STOCK" "$T"
say ok
