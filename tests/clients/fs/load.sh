#!/usr/bin/env bash
# fsx and dbench on two mounts at once, with a failover in the middle. Then each mount must see what the other wrote.
# loligo-only
# needs-stock-mds
# downloads
# limit-seconds: 600

# The namespace of a job that starts meanwhile would copy the mounts, and keep ceph-fuse from ending.
[ -n "${HAS_MOUNTS:-}" ] || HAS_MOUNTS=1 exec unshare --mount bash "$0"
# shellcheck source=tests/clients/fs/lib.sh
. "$(dirname "$0")/lib.sh"
FSX=$DOWNLOADS/fsx-0.3.2/bin/fsx
[ -x "$FSX" ] || cargo install --quiet --locked --debug --root "${FSX%/bin/fsx}" fsx@0.3.2
command -v dbench >/dev/null || apt-get -qq -o DPkg::Lock::Timeout=600 install --no-install-recommends dbench >/dev/null
has_load() { [ -s "$T/x/fsx.y" ] && [ -d "$T/y/dbench.x/clients/client1" ]; }

fs_up
mds_start a; await_active a; mds_start b
jobs=()
for mount in x y; do
  fs_mount "$T/$mount"
  mkdir "$T/$mount/dbench.$mount"
done
for mount in x y; do
  "$FSX" -N "${FSX_OPERATIONS:-5000}" -S $RANDOM -P "$T" "$T/$mount/fsx.$mount" >"$T/fsx.$mount.txt" 2>&1 & jobs+=($!)
  dbench -D "$T/$mount/dbench.$mount" -t $((2 * ${BENCH_SECONDS:-10})) 2 >"$T/dbench.$mount.txt" 2>&1 & jobs+=($!)
done
await 60 "all four run" has_load
say "kill -9 of the active daemon"
mds_kill a; await_active b
for job in "${jobs[@]}"; do wait "$job" || die "$(tail -n 15 "$T"/*.txt)"; done
grep -h -e '^Throughput' -e 'A-OK' "$T"/*.txt | tee "$T/results"
same "$(wc -l <"$T/results")" 4 "results"
# (It always says that it has failed to create a semaphore.)
! grep -E 'ERROR|^\[|^\(' "$T"/dbench.*.txt || die "dbench complains"
same "$(tree_sums "$T/x")" "$(tree_sums "$T/y")" "the two mounts"
say ok
