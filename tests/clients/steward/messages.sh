#!/usr/bin/env bash
# Three stewards: messages by mail and webhook, disks' health, stock's `fs snap-schedule`, and the support bundle.
# With LOLIGO_LONG=1 also a failover of the steward, a target that fails, and a lost quorum.
# loligo-only
# needs-debian: python3-aiosmtpd openssl
# limit-seconds: 400
[ -n "${HAS_MOUNTS:-}" ] || HAS_MOUNTS=1 exec unshare --mount bash "$0"
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/steward/lib.sh
. "$(dirname "$0")/lib.sh"

# udev's database and smartctl of this script say that the disk below the OSDs is a worn NVMe drive.
mkdir -p /run/udev/data /run/loligo "$T/bin"
mount -t tmpfs steward /run/udev/data && mount -t tmpfs steward /run/loligo
printf 'E:%s\n' ID_MODEL=Model ID_SERIAL_SHORT=S123 ID_PATH=pci-0000:01:00.0-nvme-1 >"$T/udev"
for disk in /sys/block/*; do cp "$T/udev" "/run/udev/data/b$(cat "$disk/dev")"; done
printf '#!/bin/sh\ncat %s\n' "$T/smart.json" | install /dev/stdin "$T/bin/smartctl"
own_cluster --mons 3 --fs
PATH=$T/bin:$PATH /usr/bin/python3 "$HERE/messages.py"
say ok
