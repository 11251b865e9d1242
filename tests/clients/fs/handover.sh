#!/usr/bin/env bash
# The rank goes from our MDS to stock's and back while two clients change files, by `mds fail` and by kill -9, with and without standby-replay.
# No client sees an error, trees and snapshots agree with a model, and neither daemon's scrub finds damage. ROUNDS counts the ways there and back.
# loligo-only
# needs-stock-mds
# limit-seconds: 600
# shellcheck source=tests/clients/fs/lib.sh
. "$(dirname "$0")/lib.sh"
ROUNDS=${ROUNDS:-10}
model() { /usr/bin/python3 "$(dirname "$0")/tree_model.py" "$@"; }
# Small enough that both split directories, trim their journals and evict between two takeovers.
SMALL=(--mds-bal-split-size 40 --mds-log-events-per-segment 40 --mds-log-max-segments 8 --mds-cache-memory-limit 1000000)
start() {
  case $1 in
    ours) mds_start ours loligo "${SMALL[@]}" ;;
    # With its assertions about statistics and fragments.
    stock) mds_start stock stock "${SMALL[@]:0:6}" --mds-bal-merge-size 3 --mds-bal-fragment-interval 1 --mds-verify-scatter=true --mds-debug-frag=true \
      --mds-debug-subtrees=true --mds-verify-backtrace 2 --mds-tick-interval 1 --mds-beacon-interval 1 ;;
  esac
}
count() { cat "$T/$1.count" 2>/dev/null || echo 0; }
has_counted() {
  ! is_gone "${LOAD[$1]}" || die "client $1 saw an error: $(cat "$T/$1.load")"
  [ "$(count "$1")" -ge "$2" ]
}
goes_on() {
  local x=$(($(count x) + $1)) y=$(($(count y) + $1))
  await 60 "client x goes on" has_counted x $x; await 60 "client y goes on" has_counted y $y
}
stands_by() { mds_is "$1" up:standby || mds_is "$1" up:standby-replay; }
# hand_over FROM TO fail|kill
hand_over() {
  await 30 "mds.$2 stands by" stands_by "$2"
  goes_on $((50 + RANDOM % 150))
  [ "$2" = ours ] || { touch "$T"/{x,y}.stock; goes_on 30; }
  [ "$3" = fail ] || mds_kill "$1"
  # The monitors would wait 15 s for stock's.
  [ "$3 $1" = "kill ours" ] || ceph mds fail "$1" 2>/dev/null
  await_active "$2"
  [ "$2" = stock ] || rm "$T"/{x,y}.stock
  [ "$3" = fail ] || start "$1"
}
asok() { command ceph daemon "$T/mds.$1/asok" "${@:2}"; }
scrub_is_done() { asok "$1" scrub status | grep -q 'no active scrubs'; }
scrub() {
  asok "$1" flush journal >/dev/null
  for path in / '~mdsdir'; do
    same "$(ceph tell "mds.$1" scrub start "$path" recursive 2>/dev/null | jq .return_code)" 0 "scrub start $path"
    await 60 "the scrub of mds.$1 ends" scrub_is_done "$1"
  done
  same "$(ceph tell "mds.$1" damage ls 2>/dev/null | jq -c .)" '[]' "the damage that mds.$1 knows"
}
# Stock's MDS can leave a snapshot's directory with a negative size, which FUSE answers with EIO.
mount_at() { fs_mount "$1" --client-dirsize-rbytes=false; }
check() { mount_at "$T/new"; model check "$T/new/x" "$T/x.json"; model check "$T/new/y" "$T/y.json"; fs_umount "$T/new"; }

/usr/bin/python3 -B "$(dirname "$0")/support/tree_model_test.py"
fs_up
start ours; await_active ours; start stock
declare -A LOAD
for client in x y; do
  mount_at "$T/$client"
  model run "$T/$client/$client" "$T/$client.json" "${SEED:-$RANDOM}" >"$T/$client.load" 2>&1 &
  LOAD[$client]=$!
done

for round in $(seq "$ROUNDS"); do
  how=$([ $((round % 2)) = 1 ] && echo fail || echo kill)
  [ "$round" != $((ROUNDS / 2 + 1)) ] || ceph fs set $FS allow_standby_replay true 2>/dev/null
  say "round $round, by $how, after $(count x) and $(count y) changes"
  hand_over ours stock "$how"
  hand_over stock ours "$how"
done
goes_on 200
for client in x y; do
  touch "$T/$client.stop"
  wait "${LOAD[$client]}" || die "client $client saw an error: $(cat "$T/$client.load")"
done

say "each client sees the other's tree, and so does a new one"
model check "$T/y/x" "$T/x.json"; model check "$T/x/y" "$T/y.json"
fs_umount "$T/x"; fs_umount "$T/y"
check
say "our scrub"
scrub ours

say "stock's scrub, and a new client of stock's MDS"
await 30 "mds.stock stands by" stands_by stock
mds_kill ours TERM; await_active stock
scrub stock
check
! grep -E 'log \[ERR\]|FIXME|ceph_assert|Caught signal|[Ss]crub error|badness' "$T/mds.stock/log" || die "stock's MDS has complained"
say "done"
