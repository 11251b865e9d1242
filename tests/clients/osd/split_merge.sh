#!/usr/bin/env bash
# A pool splits and merges back under fio's verify, with snapshots, while OSDs are killed. The long form goes from
# 32 to 256 PGs. Needs a cluster that `loligo up` made on this machine, with three OSDs.
# limit-seconds: 900
# loligo-only
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
D=$(dirname "${CEPH_CONF:?}")
if [ -n "${LOLIGO_LONG:-}" ]; then
  few=32 many=256 kill_every=32 size_mib=32
else
  few=4 many=7 kill_every=3 size_mib=2
fi
load='' kills=0
# A pass that has begun ends within its time limit.
trap 'status=$?; touch "$T/stop"; wait; rm -rf "$T"; [ $status = 0 ] || echo "FAILED: $0 (exit $status)"' EXIT

ceph() { "$LOLIGO" ceph "$@"; }
pool_value() { ceph osd pool get resized "$1" | cut -d' ' -f2; }
objects() { timeout 120 rados -p resized ls | grep rbd_data | sort; }

# Every block names its pass and its offset, so an old or a misplaced block is found.
run_fio() {
  local pass=$1; shift
  timeout 180 fio --name=load --rw=randwrite --bs=16k --size=${size_mib}m --randseed="$pass" --verify=pattern \
    --verify_pattern="$(printf '0x%08x' "$pass")%o" --verify_fatal=1 --verify_state_save=0 "$@" >"$T/fio" 2>&1 ||
    die "fio, pass $pass: $(tail -n 20 "$T/fio")"
}
write_pass() {
  run_fio "$1" --ioengine=rbd --pool=resized --rbdname=image --iodepth=8 --rate_iops=400
  timeout 120 rbd snap create --no-progress "resized/image@$1"
}
check_snapshot() {
  timeout 120 rbd export --no-progress "resized/image@$1" - >"$T/snapshot"
  run_fio "$1" --filename="$T/snapshot" --verify_only
}
# The first snapshot stays to the end. Each later one is checked and trimmed after the next pass.
run_load() {
  local pass=1
  until [ -e "$T/stop" ]; do
    pass=$((pass + 1))
    write_pass $pass
    check_snapshot $((pass - 1))
    ((pass == 2)) || timeout 120 rbd snap rm --no-progress "resized/image@$((pass - 1))"
    same "$(objects)" "$listed" "the listing in pass $pass"
    echo $pass >"$T/pass"
  done
}

is_down() { ! ceph osd dump | grep -q "^osd.$1 up"; }
kill_an_osd() {
  local osd=$((kills++ % 3))
  kill -9 "$(cat "$D/run/osd.$osd.pid")"
  wait_until $((60 * PATIENCE)) "osd.$osd is not marked down" is_down $osd
  "$LOLIGO" up --dir "$D" >/dev/null
}
is_clean() { ceph pg stat | grep -qE '^([0-9]+) pgs: \1 active\+clean;'; }
# An OSD is killed whenever pg_num or pgp_num has moved far enough.
resize() {
  local wanted=$1 pg_num pgp_num killed_at changed=$SECONDS last=''
  killed_at=$((2 * $(pool_value pg_num)))
  ceph osd pool set resized pg_num "$wanted" 2>/dev/null
  while :; do
    kill -0 "$load" || die "the load has failed"
    pg_num=$(pool_value pg_num) pgp_num=$(pool_value pgp_num)
    ((pg_num != wanted || pgp_num != wanted || kills == 0)) || return 0
    [ "$last" = "$pg_num $pgp_num" ] || last="$pg_num $pgp_num" changed=$SECONDS
    ((SECONDS - changed < 60 * PATIENCE)) || die "stuck at pg_num and pgp_num $last: $(ceph -s)"
    if (((pg_num + pgp_num - killed_at) ** 2 >= kill_every ** 2 * 4)); then
      say "pg_num $pg_num, pgp_num $pgp_num: an OSD is killed"
      killed_at=$((pg_num + pgp_num))
      kill_an_osd
    fi
    sleep 0.2
  done
}

ceph config set global mon_max_pg_per_osd 1000
ceph config set global target_max_misplaced_ratio 0.5
ceph osd pool create resized $few $few --autoscale-mode off 2>/dev/null
rbd pool init resized
rbd create resized/image --size ${size_mib}M --object-size 64K
write_pass 1
listed=$(objects)
same "$(wc -l <<<"$listed")" $((size_mib * 16)) "objects of the image"
run_load &
load=$!

say "from $few to $many PGs"
resize $many
say "and back"
resize $few
touch "$T/stop"
wait $load || die "the load has failed"
wait_until $((120 * PATIENCE)) "the PGs are not clean" is_clean

say "after $(cat "$T/pass") passes and $kills kills, the first snapshot and the last are whole"
check_snapshot 1
check_snapshot "$(cat "$T/pass")"
say "trimming finds every clone"
rbd snap purge --no-progress resized/image
rbd rm --no-progress resized/image
is_empty() { (($(ceph df -f json | json '[p["stats"]["bytes_used"] for p in d["pools"] if p["name"] == "resized"][0]') < 65536)); }
wait_until $((120 * PATIENCE)) "clones are left" is_empty
say ok
