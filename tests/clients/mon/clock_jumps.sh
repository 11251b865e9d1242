#!/usr/bin/env bash
# The daemons' clocks are set ahead by hours, and back. A stock client that was there before goes on, also with a restarted OSD.
# loligo-only
# limit-seconds: 240
# shellcheck source=tests/clients/mon/support/lib.sh
. "$(dirname "$0")/support/lib.sh"
DAEMONS=(mon.a osd.0 osd.1 osd.2)
faketime=$(dpkg -L libfaketime | grep 'libfaketimeMT\.so\.1$')
set_clock() { echo "$1" >"$T/next"; mv "$T/next" "$T/clock"; }
start() { LD_PRELOAD=$faketime FAKETIME_TIMESTAMP_FILE=$T/clock FAKETIME_CACHE_DURATION=1 FAKETIME_DONT_FAKE_MONOTONIC=1 daemon "$1"; }
# The client writes to all PGs once for each line that it gets.
client_writes() { echo >&"${CLIENT[1]}"; read -r -t $((60 * PATIENCE)) -u "${CLIENT[0]}" || die "the client hangs $1"; }
is_clean() { our ceph pg stat | grep -q "8 pgs: 8 active+clean"; }

cluster_up --osds 3
our ceph osd pool create p 8 --autoscale-mode off 2>/dev/null
stop TERM "${DAEMONS[@]:1}"; stop TERM mon.a
set_clock +0
for name in "${DAEMONS[@]}"; do start "$name"; done
coproc CLIENT {
  exec timeout $((200 * PATIENCE)) /usr/bin/python3 -c '
import sys, rados
cluster = rados.Rados(conffile="")
cluster.connect()
pool = cluster.open_ioctx("p")
for _ in sys.stdin:
    for n in range(40):
        pool.write_full(str(n), b"x")
    print(flush=True)'
}
client_writes "at the start"

for step in "+3h ahead" "+0 back"; do
  say "the clocks are set ${step#* }"
  set_clock "${step% *}"
  for name in "${DAEMONS[@]}"; do
    wait_until $((60 * PATIENCE)) "$name does not log the step" grep -q "the clock was set ${step#* }" "$D/log/$name.log"
  done
  echo x | our rados -p p put new -
  client_writes "after the step"
done
grep "wrongly marks me down" "$D"/log/osd.?.log && die "a step has failed an OSD"

say "an OSD restarts"
stop TERM osd.1; start osd.1
wait_for_osds osd.1
client_writes "after the restart"
wait_until $((60 * PATIENCE)) "the PGs are not clean" is_clean
say ok
