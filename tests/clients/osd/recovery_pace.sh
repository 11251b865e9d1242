#!/usr/bin/env bash
# The operator's hold on recovery: flags, osd_max_backfills while OSDs run, pools' priorities, force-recovery,
# and the paced removal of a deleted pool across a restart.
# loligo-only
# shellcheck source=tests/clients/mon/support/lib.sh
. "$(dirname "$0")/../mon/support/lib.sh"

cluster_up --osds 3
for pool in slow fast; do
  our ceph osd pool create $pool 2 2>/dev/null
  our ceph osd pool set $pool pg_autoscale_mode off 2>/dev/null
done
our ceph osd pool set fast recovery_priority 5 2>/dev/null
# The returning OSD only receives.
our ceph osd primary-affinity osd.2 0 2>/dev/null

states() { our ceph pg ls-by-pool "$1" -f json 2>/dev/null | json '" ".join(sorted({p["state"] for p in d["pg_stats"]}))'; }
is_in() { [ "$(states "$1")" = "$2" ]; }
wait_for_state() { wait_until $((60 * PATIENCE)) "pool $1 is not $2" is_in "$1" "$2"; }
# The priorities that wait for a local slot, of both primaries.
queued() {
  local osd
  for osd in 0 1; do
    our ceph tell osd.$osd dump_recovery_reservations | json '*(q["priority"] for q in d["local_reservations"]["queues"])'
  done | tr ' ' '\n' | sort -nu | xargs
}
are_queued() { [ "$(queued)" = "$1" ]; }
wait_for_queue() { wait_until $((60 * PATIENCE)) "the priorities are not '$1'" are_queued "$1"; }

say "an OSD misses writes"
for pool in slow fast; do wait_for_state $pool active+clean; done
stop TERM osd.2
for pool in slow fast; do
  our rados -p $pool bench 60 write -b 4096 --max-objects 200 --no-cleanup >/dev/null
done
our ceph osd set norecover 2>/dev/null
our ceph config set osd osd_max_backfills 0
daemon osd.2
for pool in slow fast; do wait_for_state $pool active+recovery_wait+degraded; done
same "$(queued)" "" "requests under norecover"

say "PGs queue by their pools' priorities, and forced ones first"
our ceph osd unset norecover 2>/dev/null
wait_for_queue "190 195"
our ceph osd pool force-recovery slow 2>&1 | grep -qE 'instructing pg\(s\) \[.*\] on osd\.[01] to force-recovery'
wait_for_queue "195 255"
wait_for_state slow active+recovery_wait+forced_recovery+degraded
expect_fail 22 "recovery already forced" our ceph osd pool force-recovery slow
our ceph osd pool cancel-force-recovery slow 2>/dev/null
wait_for_queue "190 195"

say "the receiver's limit holds the primaries"
for osd in 0 1; do our ceph tell osd.$osd config set osd_max_backfills 2 >/dev/null; done
receiver() { our ceph daemon "$D/run/osd.2.asok" dump_recovery_reservations | json "d['remote_reservations']['$1']"; }
has_requests() { [ "$(receiver queues)" != "[]" ]; }
wait_until $((60 * PATIENCE)) "osd.2 is not asked" has_requests
same "$(receiver in_progress) $(states fast)" "[] active+recovery_wait+degraded"
expect_fail 22 "Invalid argument" our ceph tell osd.2 config set osd_recovery_sleep -1
our ceph config rm osd osd_max_backfills
for pool in slow fast; do wait_for_state $pool active+clean; done
same "$(receiver max_allowed) $(receiver in_progress) $(receiver queues)" "1 [] []"

say "a deleted pool goes in steps, and on after a restart"
pgs() { our ceph daemon "$D/run/osd.$1.asok" status | json 'd["num_pgs"]'; }
has_pgs() { [ "$(pgs "$1")" = "$2" ]; }
before=$(pgs 2)
our ceph tell osd.2 config set osd_delete_sleep 3600 >/dev/null
our ceph osd pool rm slow slow --yes-i-really-really-mean-it 2>/dev/null
wait_until $((60 * PATIENCE)) "osd.0 keeps the pool" has_pgs 0 $((before - 2))
our ceph tell osd.2 get_latest_osdmap >/dev/null
same "$(pgs 2)" "$before" "PGs of the OSD that sleeps"
stop KILL osd.2
daemon osd.2
wait_for_osds osd.2
wait_until $((60 * PATIENCE)) "osd.2 keeps the pool" has_pgs 2 $((before - 2))
wait_for_state fast active+clean
