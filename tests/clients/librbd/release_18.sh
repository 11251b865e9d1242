#!/usr/bin/env bash
# Our librbd has what QEMU 10 and Debian 13's python3-rbd bind: `rbd_encryption_load2`, `rbd_diff_iterate3`.
# loligo-only
# needs-client-lib
# limit-seconds: 60
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"

"$LOLIGO" ceph osd pool create layers 4 2>/dev/null
"$LOLIGO" rbd pool init layers
# Two headers, each with a key of its own.
for name in parent other; do
  truncate -s 3M "$T/$name"
  printf %s $name | cryptsetup luksFormat -q --type luks1 --pbkdf-force-iterations 1000 "$T/$name" -
done
LD_LIBRARY_PATH=$CLIENT_LIB /usr/bin/python3 "$(dirname "$0")/release_18.py" layers "$T/parent" "$T/other"
say ok
