#!/usr/bin/env bash
# An OSD whose disk hangs has itself marked down, unless `nodown` is set. Health names it, and it comes back by itself.
# loligo-only
# shellcheck source=tests/clients/osd/support/lib.sh
. "$(dirname "$0")/support/lib.sh"

# It has no peer that could report it.
monitors_up
freezable_osd 0
our ceph config set mon mon_osd_min_up_ratio 0
our ceph config set osd osd_op_thread_timeout 2
wait_for_osds osd.0
our ceph osd set nodown 2>/dev/null
has_timeout() { our ceph daemon "$D/run/osd.0.asok" config get osd_op_thread_timeout | grep -q '"2"'; }
wait_until $((20 * PATIENCE)) "the OSD does not get its timeout" has_timeout

say "under nodown it stays up"
freeze journal.0
# The OSD stores each new map.
our ceph osd set noscrub 2>/dev/null
cause="osd.0: a write of its journal has not ended for [0-9]+ s"
wait_until $((20 * PATIENCE)) "health does not name the stall" health_says "$cause; it is up"

say "else it is down"
our ceph osd unset nodown 2>/dev/null
wait_until $((20 * PATIENCE)) "the OSD stays up" health_says "$cause; it is down"

say "and back after the thaw"
thaw journal.0
wait_until $((90 * PATIENCE)) "the OSD does not come back" up_osds_are 0
wait_until $((20 * PATIENCE)) "the warning stays" has_no_stall
say ok
