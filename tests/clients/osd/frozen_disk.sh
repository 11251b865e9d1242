#!/usr/bin/env bash
# With one of three OSDs of a host on a frozen disk, clients write again within 45 s, and the thaw loses nothing.
# loligo-only
# runs-alone
# limit-seconds: 600
# shellcheck source=tests/clients/osd/support/lib.sh
. "$(dirname "$0")/support/lib.sh"

# With default settings. PATIENCE does not stretch it.
PROMISE=45

monitors_up
for id in 0 1 2; do freezable_osd $id; done
our ceph osd pool create p 8 --autoscale-mode off 2>/dev/null
wait_until $((60 * PATIENCE)) "the pool is not clean" is_clean
writer() { exec /usr/bin/python3 "$(dirname "$0")/support/writer.py" "$1" p "$T"; }
touch "$T/acks"
writer write &
CLIENTS+=($!)

acks() { wc -l <"$T/acks"; }
has_acks() { [ "$(acks)" -ge "$1" ]; }
# More writes than there are objects: every PG has taken one.
wait_for_writes() { wait_until "$1" "clients do not write" has_acks $(($(acks) + 66)); }
# survives CAUSE DEVICE...: freezes devices of osd.0, and thaws them when clients write again.
survives() {
  local first longest
  wait_for_writes $((60 * PATIENCE))
  first=$(acks)
  freeze "${@:2}"
  wait_for_writes $((2 * PROMISE + 20))
  # Several writes may each have met the stall.
  longest=$(tail -n +"$first" "$T/acks" | awk '{ sum += $2 } END { print sum }')
  say "writes waited for $longest s"
  ((longest >= 10)) || die "the frozen disk held up no write"
  ((longest <= PROMISE)) || die "that is more than $PROMISE s"
  up_osds_are "1 2" || die "osd.0 is not down, or not alone"
  health_says "osd.0: a $1 has not ended for [0-9]+ s; it is down" || die "health does not say why: $(our ceph health detail)"
  thaw "${@:2}"
  wait_until $((20 * PATIENCE)) "the warning stays" has_no_stall
}
all_are_back() {
  wait_until $((240 * PATIENCE)) "an OSD does not come back" up_osds_are "0 1 2"
  wait_until $((120 * PATIENCE)) "the pool does not recover" is_clean
}

say "the data device freezes: the OSD still answers its peers, and still stores maps"
survives "(write|sync|discard) of its data device" data.0
all_are_back

say "the journal freezes, to which the shard thread itself writes while it is fast"
survives "write of its journal" journal.0
say "after this second stall the OSD stays down for a while"
wait_until $((20 * PATIENCE)) "no backoff is logged" grep -q "does not boot for 30 s" "$D/log/osd.0.log"
sleep 10
up_osds_are "1 2" || die "osd.0 flaps"
all_are_back

say "a process that is stopped in the middle of a write has no stalled disk"
our ceph config set osd.1 osd_journal_inject_delay 2
write_is_held() { tail -n 1 "$T/acks" | grep -qv ' 0$'; }
wait_until $((20 * PATIENCE)) "the delay has no effect" write_is_held
pid=$(cat "$D/run/osd.1.pid")
kill -STOP "$pid"
sleep 17
kill -CONT "$pid"
our ceph config rm osd.1 osd_journal_inject_delay
wait_for_writes $((60 * PATIENCE))
same "$(grep -c "has stalled" "$D/log/osd.1.log" || :)" 0 "stalls of osd.1"

say "all disks freeze"
freeze journal.{0,1,2}
# An idle OSD writes first when the map of the others' stalls comes, so it stalls one deadline after them.
wait_until $((120 * PATIENCE)) "health does not name all" health_says "3 OSDs have disks that do not answer"
health_says "it is up, since nodown or mon_osd_min_up_ratio holds" || die "all OSDs are down"
thaw journal.{0,1,2}
wait_for_writes $((60 * PATIENCE))
all_are_back

say "nothing is lost, and all copies are equal"
touch "$T/stop"
wait "${CLIENTS[0]}"
CLIENTS=()
(writer verify)
scrub_stamps() { our ceph pg ls -f json | json '"\n".join(p["pgid"] + p["last_deep_scrub_stamp"] for p in d["pg_stats"])'; }
scrub_stamps >"$T/stamps"
our ceph osd pool deep-scrub p 2>/dev/null
are_scrubbed() { local now; now=$(scrub_stamps) && ! grep -qxFf "$T/stamps" <<<"$now"; }
wait_until $((120 * PATIENCE)) "the scrubs do not end" are_scrubbed
wait_until $((20 * PATIENCE)) "a scrub has found differences" is_clean
say ok
