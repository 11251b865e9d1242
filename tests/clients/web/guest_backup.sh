#!/usr/bin/env bash
# In Chromium, with one login and no shell: add a store, schedule a backup, delete a file at a real guest's console,
# and download it from the backup.
# loligo-only
# needs-browser
# needs-libvirt
# needs-kernel
# boots-guests
# needs-debian: guestfish
# limit-seconds: 1200
WEB=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$WEB/../lib.sh"
# shellcheck source=tests/clients/steward/lib.sh
. "$WEB/../steward/lib.sh"

use_libguestfs
own_cluster --osds 1 --osd-size 4G --cloud --steward
PATIENCE=$((4 * PATIENCE)) "$BROWSER_PYTHON" "$WEB/guest_backup.py"
say ok
