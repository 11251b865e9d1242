#!/usr/bin/env bash
# Each release's encrypted OSD is unlocked and has all its contents, also after finalizing and a crash.
# So is one that this program records, which keeps the recorder working from release to release.
# It is the cluster's only OSD, so nothing can come from another copy.
# loligo-only
# needs-kernel
# needs-debian: cryptsetup-bin python3-cryptography
# limit-seconds: 900
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/kernel/lib.sh
. "$HERE/../kernel/lib.sh"
# shellcheck source=tests/clients/mixed/support/lib.sh
. "$HERE/support/lib.sh"
# shellcheck source=tests/clients/mixed/support/encrypted/lib.sh
. "$HERE/support/encrypted/lib.sh"
D=$CLUSTER

# The format level in both superblocks.
osd_levels() {
  local at
  for at in 8 4104; do guest "od -An -tu2 -j $at -N 2 /var/lib/ceph/osd/ceph-0/block"; done | xargs
}
osd_has_level() { [ "$(osd_levels)" = "$1 $1" ]; }

opens() {
  say "the encrypted OSD of $1"
  rm -rf "$D" "$T"/*.raw
  unpack "$1" encrypted
  "$LOLIGO" up --dir "$D" >/dev/null
  ceph osd down 0 2>/dev/null
  packed_disks unpack
  boot_host
  start_osd
  same "$(guest 'cat /sys/block/dm-*/dm/uuid' | grep -c ^CRYPT-LUKS2)" 4 "the encrypted partitions"
  python contents.py check "$D"
  uses_block_db
  osd_has_level "$(storage_level in_use)" || die "the store has the levels $(osd_levels) before finalizing"

  say "finalized, killed, and started again"
  soon "all daemons have announced their level" can_finalize
  "$LOLIGO" finalize --dir "$D"
  stop_osd KILL
  start_osd
  python contents.py check "$D"
  soon "the OSD's store is at the newest level" osd_has_level "$(storage_level newest)"

  cut_power
  "$LOLIGO" down --dir "$D" >/dev/null
}

# Release 0.4 brought encrypted OSDs.
mapfile -t releases < <(releases_since 0.4)
((${#releases[@]} > 0)) || die "no release is listed"
for release in "${releases[@]}"; do opens "$release"; done

say "this program records"
recorder=$RECORDS/record-encrypted.sh
export RECORDS=$T/releases
mkdir -p "$RECORDS/unreleased"
# The recorder makes a network of its own.
env -u KERNEL_TEST_NETWORK "$recorder" unreleased "$LOLIGO"
opens unreleased
say "ok"
