#!/usr/bin/env bash
# Under a real QEMU, a volume moves with its snapshots and is swapped for another one: see swaps.py.
# loligo-only
# limit-seconds: 600
# needs-openstack
# needs-libvirt
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/cloud/lib.sh
. "$HERE/lib.sh"

trap backends_down EXIT
unset CEPH_CONF
"$LOLIGO" up --dir "$D" --osds 1 --osd-size 4G --cloud >"$T/up"
make_pool own fast
backend add fast --pool fast --user fast --keyring "$T/fast.keyring" >/dev/null 2>"$T/warnings" || die "$(cat "$T/warnings")"
make_types ceph fast
LIBVIRT_DEFAULT_URI=$(sed -n "s/.*virsh --connect '\(.*\)' list.*/\1/p" "$T/up") PYTHONPATH=$HERE/.. \
  /usr/bin/python3 -B "$HERE/swaps.py" "$D"
say "ok"
