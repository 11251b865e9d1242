#!/usr/bin/env bash
# Ceph's C++ tests of librbd.
# loligo-only
# needs-ceph-18
# needs-ceph-20
# limit-seconds: 5000
# shellcheck source=tests/clients/ceph_test/lib.sh
. "$(dirname "$0")/lib.sh"

say "the default features"
RBD_FEATURES=61 compare librbd

say "with journaling and striping"
need_journaling='TestJournal(Entries|Replay)|JournalingViaLock|ReadTransition|Disable.*WithPeer|Migration.Mirroring|JournalingCorrupt'
need_striping='IterateStriping|ParentMultipleObjectExtents|(Snaps|Clone|Flatten)_Stripping'
CASES=${CASES:-$need_journaling|$need_striping} RBD_FEATURES=127 compare librbd
