#!/usr/bin/env bash
# 10,000 objects of 4 KiB take at most 13 KiB each in a 4+2 pool, `df` shows their own size, and a quota counts that.
# limit-seconds: 400
# loligo-only
# shellcheck source=tests/clients/erasure/support/lib.sh
. "$(dirname "$0")/support/lib.sh"
COUNT=10000

cluster_up --osds 6
coded_pool coded 8 k=4 m=2
allow_overwrites coded
"$LOLIGO" rados -p coded bench 300 write -b 4096 --max-objects $COUNT --no-cleanup >"$T/bench" 2>&1 || die "$(tail "$T/bench")"
our rados -p coded rm benchmark_last_metadata
wait_until $((60 * PATIENCE)) "df does not count the objects" pool_stat_is coded objects $COUNT
wait_until $((60 * PATIENCE)) "df does not show what is stored" pool_stat_is coded stored_data $((COUNT * 4096))
# Below 12 KiB, an OSD has not reported yet.
is_small() { local each=$(($(pool_stat coded data_bytes_used) / COUNT)); ((each >= 12 * 1024 && each <= 13 * 1024)); }
wait_until $((60 * PATIENCE)) "the objects do not take 12 to 13 KiB each" is_small
say "an object takes $(($(pool_stat coded data_bytes_used) / COUNT)) bytes"

is_full() { ceph osd pool ls detail | grep -q full_quota; }
ceph osd pool set-quota coded max_bytes $((COUNT * 4096)) 2>/dev/null
wait_until $((60 * PATIENCE)) "the quota is not reached" is_full
has_room() { ! is_full; }
ceph osd pool set-quota coded max_bytes $((COUNT * 4096 + 1)) 2>/dev/null
wait_until $((60 * PATIENCE)) "the quota counts parity" has_room
say ok
