#!/usr/bin/env bash
# Snapshots of all disks of a server, and rollbacks, by `loligo snapshot`. With LOLIGO_LONG=1 the cloud is also killed in
# each stage, and the disks change in other ways meanwhile. Arguments name the cases of server_snapshots.py to run.
# loligo-only
# needs-debian: qemu-utils
# limit-seconds: 1200
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/cloud/api/lib.sh
. "$HERE/api/lib.sh"

trap fake_cloud_down EXIT
unset CEPH_CONF
"$LOLIGO" up --dir "$D" --osds 1 --osd-size 8G >/dev/null
mkdir -m 700 "$D/cloud"
printf '[identity]\npassword_hash_rounds = 4\n' >"$D/cloud/cloud.conf"
"$LOLIGO" up --dir "$D" --cloud --fake-hypervisor --hosts 2 --fake-vcpus 16 --steward >/dev/null
PYTHONPATH=$PYTHONPATH:$HERE/support LOLIGO=$LOLIGO /usr/bin/python3 -B "$HERE/server_snapshots.py" "$D" "$T" "$@"
say ok
