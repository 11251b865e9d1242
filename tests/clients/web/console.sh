#!/usr/bin/env bash
# A member's day on the web page with a real guest, its console and its log: see console.py.
# loligo-only
# needs-browser
# needs-libvirt
# needs-openstack
# limit-seconds: 900
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/cloud/api/lib.sh
. "$HERE/../cloud/api/lib.sh"

trap fake_cloud_down EXIT
unset CEPH_CONF
"$LOLIGO" up --dir "$D" --osds 1 --osd-size 4G --cloud >/dev/null
# The member uploads this image anew.
# shellcheck source=/dev/null
(. "$D/openrc" && openstack image save --file "$T/disk.raw" tiny)
"$BROWSER_PYTHON" -B "$HERE/console.py" "$D" "$T/disk.raw"
say ok
