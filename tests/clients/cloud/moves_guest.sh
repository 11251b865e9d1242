#!/usr/bin/env bash
# A real guest has volumes in two pools of ours and in a stock cluster. They move while it writes: see moves_guest.py.
# loligo-only
# limit-seconds: 900
# needs-openstack
# needs-libvirt
# needs-client-lib
# needs-stock-daemons
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/cloud/lib.sh
. "$HERE/lib.sh"
# shellcheck source=tests/clients/cloud/support/lib.sh
. "$HERE/support/lib.sh"

GUEST_LIB=$(copy_client_lib)
backends_up --client-lib "$GUEST_LIB"
LIBVIRT_DEFAULT_URI=$(sed -n "s/.*virsh --connect '\(.*\)' list.*/\1/p" "$T/up") PYTHONPATH=$HERE/..:$HERE/support \
  /usr/bin/python3 -B "$HERE/moves_guest.py" "$D" "$STOCK" "$LOLIGO"
say "ok"
