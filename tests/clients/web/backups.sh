#!/usr/bin/env bash
# In Chromium, with one login: a member restores a backup, and downloads a file that was deleted since. See backups.py.
# loligo-only
# needs-browser
# needs-kernel
# needs-debian: guestfish
# limit-seconds: 900
WEB=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$WEB/../lib.sh"
# shellcheck source=tests/clients/steward/lib.sh
. "$WEB/../steward/lib.sh"

use_libguestfs
own_cluster --osds 1 --osd-size 8G
mkdir -m 700 "$OWN/cloud" && printf '[identity]\npassword_hash_rounds = 4\n' >"$OWN/cloud/cloud.conf"
"$LOLIGO" up --dir "$OWN" --cloud --fake-hypervisor --fake-vcpus 16 --fake-memory 16G --steward --empty >/dev/null
"$BROWSER_PYTHON" "$WEB/backups.py"
say ok
