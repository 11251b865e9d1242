#!/usr/bin/env bash
# Daemons obey a flag or refuse it, and obey the options that choose protocols, encryption and polling.
# loligo-only
# limit-seconds: 180
# shellcheck source=tests/clients/mon/support/lib.sh
. "$(dirname "$0")/support/lib.sh"
OSDS=(osd.0 osd.1 osd.2)
cluster_up --osds 3
our ceph osd pool create p 4 2>/dev/null
our ceph mon getmap -o "$T/map" 2>/dev/null
v1=$(addresses "$T/map" a | grep -oP 'v1:[0-9.:]+')
v2=$(addresses "$T/map" a | grep -oP 'v2:[0-9.:]+')
stop TERM "${OSDS[@]}"; stop TERM mon.a

say "a flag that is not obeyed starts nothing"
expect_fail 1 "compact is not supported" daemon mon.a --compact
expect_fail 1 "only obeyed together with --mkfs" daemon mon.a --monmap "$T/map"
expect_fail 1 "flush-journal is not supported" daemon osd.0 --flush-journal
expect_fail 1 "has no effect" daemon osd.0 --osd-heartbeat-min-peers 2
expect_fail 1 "mkfs is not supported" our cloud --dir "$T/cloud" --mkfs
expect_fail 1 "too many arguments" our agent --dir "$T/agent" --cloud - --host h --fake stop
daemon osd.0 --show-config | grep -qx "name = osd.0" || die "--show-config"

say "only encrypted sessions"
secure=(--ms-bind-msgr1 false --ms-service-mode secure --ms-cluster-mode secure --ms-mon-service-mode secure)
set_mon_host "$v2"
for name in mon.a "${OSDS[@]}"; do daemon "$name" "${secure[@]}"; done
wait_for_osds "${OSDS[@]}"
echo one | timeout $((30 * PATIENCE)) rados -p p put o -
same "$(our ceph osd dump | grep -c '^osd.* v2:.* v2:')" 3
our ceph osd dump | grep '^osd' | grep v1: && die "an OSD listens for v1"
(: <>"/dev/tcp/127.0.0.1/${v1##*:}") 2>/dev/null && die "the monitor listens for v1"
rados -p p --ms-client-mode crc get o "$T/plain" 2>/dev/null & reader=$!
wait_until $((60 * PATIENCE)) "no refusal is logged" grep -qs "connection modes are not allowed" "$D"/log/osd.?.log
kill $reader; wait $reader 2>/dev/null || :
[ ! -s "$T/plain" ] || die "an object was read without encryption"
stop TERM "${OSDS[@]}"; stop TERM mon.a

say "OSDs boot at a monitor that speaks only v1"
monmaptool "$T/map" --rm a >/dev/null; monmaptool "$T/map" --addv a "[$v1]" >/dev/null
daemon mon.a --inject-monmap "$T/map" 2>/dev/null
set_mon_host "$v1"
expect_fail 1 "ms_bind_msgr1 is false" daemon mon.a -f --ms-bind-msgr1=false
for name in mon.a "${OSDS[@]}"; do daemon "$name"; done
wait_for_osds "${OSDS[@]}"
same "$(timeout $((30 * PATIENCE)) rados -p p get o -)" one
stop TERM osd.0
our ceph osd dump | grep -q "^osd.0 down" || die "osd.0 is not down"
our ceph log last 50 | grep "osd.0 marked down" | tail -n 1 | grep -q "it said so" || die "its goodbye was ignored"
echo two | our rados -p p put o -

say "an OSD polls after a lone write, unless told not to"
stop TERM osd.1 osd.2
daemon osd.1 --osd-idle-poll-us 0; daemon osd.2 --osd-idle-poll-us 10000
wait_for_osds osd.1 osd.2
tracers=()
for name in osd.1 osd.2; do
  strace -o "$T/$name.calls" -e trace=sched_yield -p "$(cat "$D/run/$name.pid")" 2>"$T/$name.strace" & tracers+=($!)
  wait_until $((60 * PATIENCE)) "strace does not attach" grep -qs attached "$T/$name.strace"
done
# A lock that is contended yields too, but only a few times.
has_polled() { [ "$(grep -c sched_yield "$T/$1.calls")" -ge 100 ]; }
polls_after_write() { echo three | our rados -p p put o - && has_polled osd.2; }
wait_until $((60 * PATIENCE)) "osd.2 does not poll" polls_after_write
kill "${tracers[@]}"; wait "${tracers[@]}" || :
has_polled osd.1 && die "osd.1 polls"
say ok
