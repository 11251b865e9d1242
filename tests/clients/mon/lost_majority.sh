#!/usr/bin/env bash
# One monitor of three goes on alone by --inject-monmap. The others cannot come back with their old stores, but with new ones.
# Then all three move to other addresses at once.
# loligo-only
# limit-seconds: 180
# shellcheck source=tests/clients/mon/support/lib.sh
. "$(dirname "$0")/support/lib.sh"
cluster_up --mons 3 --osds 3
our ceph osd pool create p 4 --autoscale-mode off 2>/dev/null
echo kept | our rados -p p put o -
our ceph auth get mon. -o "$T/keyring" 2>/dev/null
our ceph config-key set last before 2>/dev/null
expect_fail 1 "cannot open its store" daemon mon.c --extract-monmap "$T/old"

say "a map that removes running monitors is refused"
stop KILL mon.c
daemon mon.c --extract-monmap "$T/old"
cp "$T/old" "$T/map"; monmaptool "$T/map" --rm a --rm b >/dev/null
expect_fail 1 "mon.a answers at" daemon mon.c --inject-monmap "$T/map"
daemon mon.c

say "the survivor serves alone, with the last change"
our ceph config-key set last acknowledged 2>/dev/null
# The leader lists a restarted monitor in its quorum before that has caught up. Only its own answer shows that it has.
same "$(our ceph -m "$(addresses "$T/old" c)" config-key get last 2>/dev/null)" acknowledged
stop KILL mon.a mon.b mon.c
expect_fail 1 "mon.a is not in the map" daemon mon.a --inject-monmap "$T/map"
expect_fail 1 "is no monitor map" daemon mon.c --inject-monmap "$CEPH_CONF"
daemon mon.c --inject-monmap "$T/map"
daemon mon.c; wait_for_quorum c
same "$(our ceph config-key get last 2>/dev/null)" acknowledged
same "$(our rados -p p get o -)" kept
our ceph config-key set last alone 2>/dev/null

say "the others stop when they return, and stay down without the survivor"
for name in a b; do expect_fail 1 "removed from the quorum" daemon mon.$name -f; done
stop TERM mon.c
for name in a b; do expect_fail 1 "the cluster has gone on without it" daemon mon.$name -f; done
expect_fail 1 "its store is outdated" daemon mon.a --inject-monmap "$T/old"
daemon mon.c

say "they join with new stores, and then do without the survivor"
for name in a b; do
  at=$(addresses "$T/old" $name)
  our ceph mon add $name "$(grep -oP 'v2:\K[0-9.:]+' <<<"$at")" 2>/dev/null
  our ceph mon set-addrs $name "$at" 2>/dev/null
  our ceph mon getmap -o "$T/map" 2>/dev/null
  mv "$D/mon/ceph-$name/store.db" "$T/store.$name"
  daemon mon.$name --mkfs --monmap "$T/map" --keyring "$T/keyring"
  daemon mon.$name
done
wait_for_quorum c,a,b
stop KILL mon.c
wait_for_quorum a,b
same "$(our ceph config-key get last 2>/dev/null)" alone
our ceph config-key set last "unknown to c" 2>/dev/null

say "all move to other addresses; the one that lags loses nothing for the others"
stop KILL mon.a mon.b
daemon mon.a --extract-monmap "$T/map"
moved=()
for name in c a b; do
  moved+=("$(addresses "$T/map" $name | sed 's/127\.0\.0\.1/127.0.0.2/g; s|/0||g')")
  monmaptool "$T/map" --rm $name >/dev/null; monmaptool "$T/map" --addv $name "${moved[-1]}" >/dev/null
done
set_mon_host "${moved[*]}"
for name in c a b; do daemon mon.$name --inject-monmap "$T/map" 2>/dev/null; done
for name in c a b; do daemon mon.$name; done
wait_for_quorum c,a,b
same "$(our ceph config-key get last 2>/dev/null)" "unknown to c"
same "$(our ceph mon dump 2>/dev/null | grep -c 'v2:127.0.0.2:')" 3

say "two survivors go on together"
stop KILL mon.a mon.b mon.c
monmaptool "$T/map" --rm c >/dev/null
for name in a b; do daemon mon.$name --inject-monmap "$T/map" 2>/dev/null; done
for name in a b; do daemon mon.$name; done
wait_for_quorum a,b
expect_fail 1 "removed from the quorum" daemon mon.c -f
say ok
