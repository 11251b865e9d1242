#!/usr/bin/env bash
# fio verifies an image with snapshots in a 4+2 pool, while two OSDs are killed and return, one is replaced, the pool
# splits and merges, and all daemons are killed.
# limit-seconds: 1200
# loligo-only
# shellcheck source=tests/clients/erasure/support/lib.sh
. "$(dirname "$0")/support/lib.sh"
# A pass that has begun ends within its time limit.
end_load() { local status=$?; set +e; touch "$T/stop"; wait; (exit $status); clean_up; }
trap end_load EXIT

# Every block names its pass and its offset, so an old or a misplaced block is found. Passes differ in their block size:
# parts of a chunk, parts of a stripe, and several stripes.
run_fio() {
  local pass=$1 sizes=(4k 1536 12k 40k); shift
  timeout $((240 * PATIENCE)) fio --name=load --rw=randwrite --bs="${sizes[pass % 4]}" --size=7680k --randseed="$pass" \
    --verify=pattern --verify_pattern="$(printf '0x%08x' "$pass")%o" --verify_fatal=1 --verify_state_save=0 "$@" \
    >"$T/fio" 2>&1 || die "fio, pass $pass: $(tail -n 20 "$T/fio")"
}
rbd() { timeout $((240 * PATIENCE)) /usr/bin/rbd --no-progress "$@"; }
write_pass() {
  run_fio "$1" --ioengine=rbd --pool=rbd --rbdname=disk --iodepth=16 --rate_iops=1000
  rbd snap create "disk@$1"
}
check_snapshot() {
  rbd export "disk@$1" - >"$T/snapshot"
  run_fio "$1" --filename="$T/snapshot" --verify_only
}
# The first snapshot stays to the end. Each later one is checked and trimmed after the next pass.
run_load() {
  local pass=1
  until [ -e "$T/stop" ]; do
    pass=$((pass + 1))
    write_pass $pass
    check_snapshot $((pass - 1))
    ((pass == 2)) || rbd snap rm "disk@$((pass - 1))"
    echo $pass >>"$T/passes"
  done
}
has_passed() { kill -0 "$load" || die "the load has failed"; (($(wc -l <"$T/passes") >= $1)); }
# A whole pass begins and ends.
load_goes_on() { wait_until $((480 * PATIENCE)) "the load stands still" has_passed $(($(wc -l <"$T/passes") + 2)); }
has_pgs() { ceph osd pool ls detail | grep -q "'coded' .* pg_num $1 pgp_num $1 autoscale"; }
resize() {
  ceph osd pool set coded pg_num "$1" 2>/dev/null
  wait_until $((480 * PATIENCE)) "the pool does not reach $1 PGs" has_pgs "$1"
  wait_for_clean
}

cluster_up --osds 6
ceph config set global target_max_misplaced_ratio 0.5
ceph config set client rbd_cache false
coded_pool coded 4 k=4 m=2
allow_overwrites coded
header_pool
# So that the load goes on without two OSDs.
ceph osd pool set coded min_size 4 2>/dev/null
ceph osd pool set rbd min_size 1 2>/dev/null
our rbd create disk --size 7680K --object-size 256K --data-pool coded
write_pass 1
touch "$T/passes"
run_load &
load=$!
load_goes_on

say "two OSDs are killed"
stop_osds KILL 1 4
load_goes_on
say "they return"
start_osds 1 4
wait_for_clean
load_goes_on

say "one is replaced by a new one"
"$LOLIGO" up --dir "$D" --osds 7 --osd-size 1G --no-wait >/dev/null
stop_osds KILL 2
ceph osd purge 2 --yes-i-really-mean-it 2>/dev/null
rm -r "$D/osd/ceph-2"
wait_for_clean
load_goes_on

say "the pool splits, and merges in part"
resize 16
resize 12
load_goes_on

say "all are killed"
stop KILL mon.a osd.{0,1,3,4,5,6}
daemon mon.a
start_osds 0 1 3 4 5 6
wait_for_clean
load_goes_on

touch "$T/stop"
wait $load || die "the load has failed"
say "after $(tail -n 1 "$T/passes") passes parity is right, and the first snapshot and the last decode without two shards"
scrub_pool coded
stop_osds TERM 0 3
check_snapshot 1
check_snapshot "$(tail -n 1 "$T/passes")"
start_osds 0 3

say "no clone and no undo data is left"
rbd snap purge disk
rbd rm disk
is_empty() { (($(pool_stat coded bytes_used) < 65536)); }
wait_until $((120 * PATIENCE)) "the pool keeps its space" is_empty
say ok
