#!/usr/bin/env bash
# The cloud's secret and its CAs are replaced under load at three members, and the old ones are worth nothing then.
# loligo-only
# limit-seconds: 240
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/cloud/api/lib.sh
. "$HERE/api/lib.sh"

trap fake_cloud_down EXIT
unset CEPH_CONF "${!OS_@}" http_proxy https_proxy HTTP_PROXY HTTPS_PROXY
"$LOLIGO" up --dir "$D" --osds 1 --osd-size 256M --cloud --fake-hypervisor --members 3 --tls --steward >/dev/null
T=$T PYTHONPATH=$PYTHONPATH:$HERE/../steward /usr/bin/python3 -B "$HERE/secrets_replaced.py" "$D"
say ok
