#!/usr/bin/env bash
# Without any option, web-download reaches a public host, but none of the cluster's own addresses.
# All runs in a network namespace that leads nowhere, and has both addresses itself.
# loligo-only
[ -n "${IN_NAMESPACE:-}" ] || IN_NAMESPACE=1 exec unshare --net "$0" "$@"
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/cloud/api/lib.sh
. "$HERE/api/lib.sh"

ip link set lo up
ip address add 203.0.113.1/32 dev lo
# No card has this one, so it is a stranger's to the cloud.
ip route add local 198.51.100.7 dev lo

fake_cloud_up </dev/null
/usr/bin/python3 -B "$HERE/download_defaults.py" "$D"
say ok
