#!/usr/bin/env bash
# `up --cloud` and `down` succeed $ROUNDS times in a row, with libvirt's daemons, beside $BUSY busy programs.
# loligo-only
# limit-seconds: 3600
# runs-alone
# needs-openstack
# needs-libvirt
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
ROUNDS=${ROUNDS:-100}
BUSY=${BUSY:-2}

# Sockets lie below this folder, so its path must be short.
D=$(mktemp -d /tmp/up_down.XXXXXX)
busy=()
finish() {
  local status=$?
  [ ${#busy[@]} = 0 ] || kill "${busy[@]}"
  [ $status = 0 ] || tail -n 12 "$T/out" "$D"/log/*.out "$D"/log/{cloud,agent}.log || :
  "$LOLIGO" down --dir "$D" >/dev/null && rm -rf "$D" "$T"
  [ $status = 0 ] || echo "FAILED: $0 (exit $status)"
}
trap finish EXIT
unset CEPH_CONF

for ((n = 0; n < BUSY; n++)); do
  sh -c 'while :; do :; done' &
  busy+=($!)
done

for ((round = 1; round <= ROUNDS; round++)); do
  "$LOLIGO" up --dir "$D" --osds 1 --osd-size 1G --cloud >"$T/out" 2>&1 || die "up, in round $round"
  "$LOLIGO" status --dir "$D" >"$T/out" 2>&1 || die "status, in round $round"
  same "$(cut -d' ' -f1 "$T/out" | xargs)" "agent cloud libvirtd virtlogd osd.0 mon.a" "the daemons (does the machine run a libvirt?)"
  mapfile -t pids < <(awk '{print $4}' "$T/out")
  same "$("$LOLIGO" down --dir "$D" | tail -n 1)" "6 daemons stopped" "down, in round $round"
  for pid in "${pids[@]}"; do
    ! grep -qsF "$D" "/proc/$pid/cmdline" || die "process $pid is left, in round $round"
  done
  say "round $round of $ROUNDS"
done
say ok
