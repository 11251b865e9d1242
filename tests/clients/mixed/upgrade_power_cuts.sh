#!/usr/bin/env bash
# A cluster of a release, with snapshots and clones, is upgraded and finalized under load. One OSD converts the same
# old store again and again, and loses power one step later each time. Then the pool is scrubbed, split and checked.
# Each OSD has an XFS of its own, which forgets unsynced writes when it is shut down. strace picks the step.
# limit-seconds: 1500
# loligo-only
# needs-release: 0.2
# needs-power-cuts
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/mixed/support/lib.sh
. "$HERE/support/lib.sh"
D=$T/c
export CEPH_CONF=$D/ceph.conf
load='' cuts=0

clean_up() {
  local status=$? id
  set +e
  [ $status = 0 ] || { grep -A1 panicked "$D"/log/*; tail -n 12 "$D"/log/* "$T/fio.log"; echo "FAILED: $0 (exit $status)"; }
  kill -CONT "$(cat "$D/run/mon.a.pid")"
  # shellcheck disable=SC2046  # one word for each child
  [ -z "$load" ] || kill -9 $(cat /proc/"$load"/task/*/children) "$load"
  "$LOLIGO" down --dir "$D" >/dev/null
  for id in 0 1 2; do umount -l "$(folder $id)"; done
  rm -rf "$T"
} 2>/dev/null
trap clean_up EXIT

ceph() { timeout $((30 * PATIENCE)) "$LOLIGO" ceph "$@"; }
rbd() { timeout $((60 * PATIENCE)) "$LOLIGO" rbd "$@"; }
folder() { echo "$D/osd/ceph-$1"; }
mount_osd() { mount -o loop "$T/xfs.$1" "$(folder "$1")"; }
# cut_power ID: for an OSD whose process has ended.
cut_power() {
  xfs_io -xc shutdown "$(folder "$1")"
  soon "the disk of osd.$1 is free" umount -q "$(folder "$1")"
  mount_osd "$1"
  cuts=$((cuts + 1))
}
fsck() { "$LOLIGO" objectstore-tool --data-path "$(folder "$1")" --op fsck >"$T/fsck" 2>&1 || die "fsck of osd.$1: $(cat "$T/fsck")"; }

pgs() { ceph pg ls-by-pool data -f json 2>/dev/null | jq -e ".pg_stats | $1"; }
is_clean() {
  local since
  since=$(ceph osd dump -f json | jq -e 'select(.osds | all(.up == 1)) | [.osds[].up_from] | max') &&
    pgs "all(.state == \"active+clean\" and .reported_epoch >= $since)" >/dev/null
}
osd_state() { ceph daemon "$D/run/osd.$1.asok" status 2>/dev/null | jq -er .state; }
is_active() { [ "$(osd_state "$1")" = active ]; }
start() {
  local id
  "$1" up --dir "$D" >/dev/null
  for id in 0 1 2; do soon "osd.$id boots" is_active $id; done
  soon "all PGs are clean" is_clean
}
# Every copy is read from its disk, and compared with the others.
deep_scrub() {
  local before
  before=$(pgs '[.[].last_deep_scrub_stamp] | max')
  ceph osd pool deep-scrub data >/dev/null 2>&1
  soon "all PGs are scrubbed" pgs "all(.last_deep_scrub_stamp > $before)" >/dev/null
  pgs 'all(.stat_sum.num_scrub_errors == 0 and .stat_sum.num_objects_repaired == 0)' >/dev/null ||
    die "scrub finds damage: $(ceph health detail)"
}

overwrite() { rbd bench --io-type write --io-size "$2" --io-total 256K --io-pattern rand "data/$1" >/dev/null; }
sums() {
  local image
  for image in "$@"; do rbd export --no-progress "data/$image" - | stdin_sum "$image"; done
}
fio_pass() {
  fio --name=load --ioengine=rbd --pool=data --rbdname=load --rw=randwrite --bs=8k --iodepth=2 --rate_iops=30 \
    --verify=pattern --verify_pattern="$(printf '0x%08x' "$1")%o" --verify_fatal=1 --verify_state_save=0 \
    --randseed="$1" --output="$T/fio.log" "${@:2}"
}
fio_load() {
  local pass=0
  until [ -e "$T/stop" ]; do
    pass=$((pass + 1))
    fio_pass $pass
    ((pass > 3)) || rbd snap create --no-progress "data/load@$pass"
    echo $pass >"$T/passes"
  done
}

# arm ID FILE SYSCALLS N: the OSD is killed before one of its threads makes the Nth such call on that file.
arm() {
  : >"$T/strace"
  strace -f -o /dev/null -p "$(cat "$D/run/osd.$1.pid")" -P "$(folder "$1")/$2" -e "trace=$3" \
    -e "inject=$3:signal=KILL:when=$4" 2>"$T/strace" &
  soon "strace has attached" grep -q attached "$T/strace"
}
# convert FILE SYSCALLS N UNTIL...: osd.2 starts from its old store, and is stopped when UNTIL holds. Sets
# `was_killed`.
convert() {
  local pid mon status=0
  cp -a --sparse=always "$T/old/." "$(folder 2)"
  sync -f "$(folder 2)"
  same "$(superblock_levels 2)" "1 1" "the old store"
  # It must not hear of the level before it is watched.
  mon=$(cat "$D/run/mon.a.pid")
  kill -STOP "$mon"
  "$LOLIGO" osd -i 2 -c "$CEPH_CONF" -f >>"$D/log/osd.2.out" 2>&1 &
  pid=$!
  echo $pid >"$D/run/osd.2.pid"
  soon "osd.2 has started" osd_state 2 >/dev/null
  arm 2 "$1" "$2" "$3"
  kill -CONT "$mon"
  soon "osd.2 converts" ended_or "$pid" "${@:4}"
  kill $pid 2>/dev/null || :
  wait $pid 2>/dev/null || status=$?
  ((status == 0 || status == 137)) || die "osd.2 has ended with $status"
  was_killed=$((status == 137))
}
ended_or() { has_ended "$1" || "${@:2}"; }
has_joined() { is_active 2 && is_clean; }
# ladder FILE SYSCALLS GROWTH UNTIL...: a power cut at each of the first calls, then at every GROWTHth part more.
ladder() {
  local step=1 levels
  while :; do
    convert "$1" "$2" $step "${@:4}"
    ((was_killed)) || break
    cut_power 2
    levels=$(superblock_levels 2)
    fsck 2
    start "$LOLIGO"
    deep_scrub
    kill -0 "$load" || die "the load has failed"
    say "$1, $2 number $step: the superblocks were at $levels"
    stop KILL osd.2
    step=$((step + 1 + step / $3))
  done
  ((step > 2)) || die "$1 had no $2 to cut at"
}

say "a cluster of the release"
small_cluster "$RELEASED" 3 --no-osds --port 16790
"$RELEASED" up --dir "$D" --osds 3 --osd-size 256M >/dev/null
"$RELEASED" down --dir "$D" >/dev/null
for id in 0 1 2; do
  mv "$(folder $id)" "$T/made"
  mkdir "$(folder $id)"
  truncate -s 400M "$T/xfs.$id"
  mkfs.xfs -q "$T/xfs.$id"
  mount_osd $id
  cp -a --sparse=always "$T/made/." "$(folder $id)"
  sync -f "$(folder $id)"
  rm -r "$T/made"
done
"$RELEASED" up --dir "$D" >/dev/null
ceph osd pool create data 2 --autoscale-mode off 2>/dev/null
rbd pool init data
head -c 3M /dev/urandom >"$T/image"
rbd import --no-progress --object-size 128K "$T/image" data/base
for snap in 1 2 3; do
  rbd snap create --no-progress data/base@$snap
  overwrite base 4K
done
rbd snap protect data/base@2
rbd clone data/base@2 data/child
overwrite child 16K
rbd snap create --no-progress data/child@1
overwrite child 4K
rbd create data/load --size 512K --object-size 32K
images=(base base@1 base@2 base@3 child child@1)
written=$(sums "${images[@]}")
fio_load &
load=$!
soon "fio ends a pass" test -s "$T/passes"

say "upgrade; osd.2 loses power, and its store is kept"
for daemon in mon.a osd.0 osd.1; do
  stop TERM $daemon
  start "$LOLIGO"
done
stop TERM osd.2
start "$LOLIGO"
stop KILL osd.2
cut_power 2
cp -a --sparse=always "$(folder 2)" "$T/old"

say "finalize; the others lose power while they raise their stores"
arm 0 block fdatasync 1
arm 1 block fdatasync 2
ceph format-level finalize
for id in 0 1; do
  soon "osd.$id is killed" has_ended "$(cat "$D/run/osd.$id.pid")"
  cut_power $id
  fsck $id
done
start "$LOLIGO"
stop KILL osd.2

ladder block fdatasync 8 is_active 2
ladder block pwritev2 8 is_active 2
ladder journal pwritev2,pwrite64 1 has_joined

say "after $cuts power cuts: a split, scrubs, and trimming"
start "$LOLIGO"
ceph config set global target_max_misplaced_ratio 1
ceph osd pool set data pg_num 8 2>/dev/null
soon "the pool has split" pgs 'length == 8 and all(.state == "active+clean")' >/dev/null
touch "$T/stop"
wait $load || die "the load has failed"
load=''
fio_pass "$(cat "$T/passes")" --verify_only
same "$(sums "${images[@]}")" "$written" "the images"
is_placed() { [ "$(ceph osd pool get data pgp_num)" = "pgp_num: 8" ] && is_clean; }
soon "the new PGs are placed" is_placed
deep_scrub
rbd snap purge --no-progress data/child
rbd rm --no-progress data/child
rbd snap unprotect data/base@2
for image in base load; do rbd snap purge --no-progress data/$image; done
soon "trimming finds every clone" pgs 'all(.stat_sum.num_object_clones == 0)' >/dev/null
same "$(sums base)" "$(head -1 <<<"$written")" "the image without its snapshots"
"$LOLIGO" down --dir "$D" >/dev/null
for id in 0 1 2; do
  fsck $id
  same "$("$LOLIGO" objectstore-tool --data-path "$(folder $id)" --op list | grep -vc '"snapid":-2')" 0 "clones on osd.$id"
done
say "ok: fio verified $(cat "$T/passes") passes"
