#!/usr/bin/env bash
# Creates and renames for minutes, then kill -9 of the MDS. Every synced name survives, and our journal keeps its bound.
# limit-seconds: 600
# loligo-only
# needs-stock-mds
# shellcheck source=tests/clients/fs/cases/lib.sh
. "$(dirname "$0")/lib.sh"
DURATION=${DURATION:-300}
SEGMENTS=8
# Writers wait at twice the number of segments. A segment is at most one object long, and may begin in another.
OBJECTS_MAX=$((2 * SEGMENTS + 3))
journal_objects() { rados -p meta ls | grep -c '^200\.'; }

serve "$MDS" --mds-log-max-segments $SEGMENTS; mds_start b "$MDS" --mds-log-max-segments $SEGMENTS
fs_mount "$X"; mkdir "$X/d"
say "X creates and renames for $DURATION s"
load churn "$X/d" "$T/ready" "$T/proceed" >"$T/synced" & writer=$!
end=$((SECONDS + DURATION)) longest=0
while [ $SECONDS -lt $end ]; do
  sleep 2; objects=$(journal_objects); longest=$((objects > longest ? objects : longest))
done
say "the journal had up to $longest objects; kill -9 after $(wc -l <"$T/synced") names"
[ "$MDS" = stock ] || [ $longest -le $OBJECTS_MAX ] || die "the journal outgrew $OBJECTS_MAX objects"
mds_kill a; await_active b
touch "$T/proceed"; wait $writer || die "X saw an error"
fs_mount "$Y"
find "$Y/d" -mindepth 1 -printf '%f\n' | sort | cmp - <(sort "$T/synced") || die "Y does not see the synced names"
[ -s "$T/synced" ] || die "X synced nothing"
say "ok"
