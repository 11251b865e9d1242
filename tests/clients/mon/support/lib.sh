# shellcheck shell=bash
# A cluster of the script's own in $D, whose daemons are stopped and started one by one.
# shellcheck source=tests/clients/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../lib.sh"
D=$T/c
export CEPH_CONF=$D/ceph.conf

clean_up() {
  local status=$?
  set +e
  [ $status = 0 ] || { tail -n 8 "$D"/log/*.log; echo "FAILED: $0 (exit $status)"; }
  "$LOLIGO" down --dir "$D" >/dev/null 2>&1
  rm -rf "$T"
}
trap clean_up EXIT

cluster_up() { "${LOLIGO:?}" up --dir "$D" --osd-size 1G "$@" >"$T/up.log" 2>&1 || die "loligo up: $(cat "$T/up.log")"; }
our() { timeout $((30 * PATIENCE)) "$LOLIGO" "$@"; }
# daemon NAME [FLAG...]: starts mon.a or osd.0 in the background, unless a flag asks for something else.
daemon() { our "${1%.*}" -i "${1#*.}" -c "$CEPH_CONF" "${@:2}"; }
has_ended() { ! grep -qsE '^State:\s+[^ZX[:space:]]' /proc/"$1"/task/*/status; }
# stop SIGNAL NAME...
stop() {
  local name pid pids=()
  for name in "${@:2}"; do pids+=("$(cat "$D/run/$name.pid")"); done
  kill "-$1" "${pids[@]}"
  for pid in "${pids[@]}"; do wait_until $((60 * PATIENCE)) "process $pid does not end" has_ended "$pid"; done
}
set_mon_host() { sed -i "s/^\s*mon[ _]host *=.*/mon_host = $1/" "$CEPH_CONF"; }
# addresses MAP NAME: a monitor's addresses, as monmaptool prints them.
addresses() { monmaptool --print "$1" | sed -n "s/^[0-9]*: \(.*\) mon\.$2\$/\1/p"; }
quorum_is() { our ceph mon stat 2>/dev/null | grep -qE " quorum [0-9,]+ $1\$"; }
wait_for_quorum() { wait_until $((60 * PATIENCE)) "the quorum is not $1" quorum_is "$1"; }
is_active() { our ceph daemon "$D/run/$1.asok" status 2>/dev/null | grep -q '"state": "active"'; }
wait_for_osds() { local osd; for osd in "$@"; do wait_until $((60 * PATIENCE)) "$osd does not boot" is_active "$osd"; done; }
