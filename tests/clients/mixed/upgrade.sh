#!/usr/bin/env bash
# A cluster and a cloud of a release are upgraded daemon by daemon under load, rolled back, upgraded again and
# finalized. Then the release does not start on their stores, and changes nothing in them. A release of the newest
# levels has nothing to finalize, and the storage's level may rise without the cloud's.
# limit-seconds: 600
# loligo-only
# needs-release: 0.2..
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/mixed/support/lib.sh
. "$HERE/support/lib.sh"
D=$T/c
export CEPH_CONF=$D/ceph.conf
loads=()

clean_up() {
  local status=$?
  [ $status = 0 ] || { tail -n 12 "$D"/log/* "$T/fio.log" || :; echo "FAILED: $0 (exit $status)"; }
  touch "$T/stop"
  for pid in "${loads[@]}"; do
    # shellcheck disable=SC2046  # one word for each child
    kill $(cat /proc/"$pid"/task/*/children 2>/dev/null) "$pid" 2>/dev/null || :
  done
  "$LOLIGO" down --dir "$D" >/dev/null || :
  rm -rf "$T"
}
trap clean_up EXIT

# Every PG has all its copies, by a report that is younger than the last start of its OSDs.
is_clean() {
  { "$LOLIGO" ceph osd dump -f json && echo && "$LOLIGO" ceph pg ls -f json; } 2>/dev/null | jq -es '
    (.[0].osds | map({key: "\(.osd)", value: .up_from}) | from_entries) as $since
    | (.[0].osds | all(.up == 1))
      and (.[1].pg_stats | all(.state == "active+clean" and .reported_epoch >= ([$since["\(.acting[])"]] | max)))
  ' >/dev/null 2>&1
}
has_quorum_of() { [ "$("$LOLIGO" ceph quorum_status -f json | jq '.quorum | length')" = "$1" ]; }

# start PROGRAM: starts the daemons that do not run, and waits until the cluster can spare the next one.
start() {
  "$1" up --dir "$D" >/dev/null
  soon "all monitors are in the quorum" has_quorum_of 3
  soon "all PGs are clean" is_clean
}

# switch PROGRAM DAEMON...: restarts one after the other with that program.
switch() {
  local daemon
  for daemon in "${@:2}"; do
    stop TERM "$daemon"
    start "$1"
    same "$(readlink "/proc/$(cat "$D/run/$daemon.pid")/exe")" "$(realpath "$1")" "the program of $daemon"
  done
}

# by_hand PROGRAM KIND ID: starts one daemon, whether or not the cluster takes it.
by_hand() {
  "$1" "$2" -i "$3" -c "$CEPH_CONF" -f >>"$D/log/$2.$3.out" 2>&1 &
  echo $! >"$D/run/$2.$3.pid"
}

# new_store PROGRAM: gives mon.c an empty store.
new_store() {
  rm -r "$D/mon/ceph-c/store.db"
  "$1" mon -i c -c "$CEPH_CONF" --mkfs --monmap "$D/monmap" --keyring "$D/ceph.mon.keyring"
}

fio_pass() {
  fio --name=load --ioengine=rbd --pool=load --rbdname=load --rw=randwrite --bs=16k --iodepth=4 --rate_iops=200 \
    --verify=crc32c --verify_fatal=1 --verify_state_save=0 --output="$T/fio.log" "$@"
}
fio_load() {
  local pass=0
  until [ -e "$T/stop" ]; do
    pass=$((pass + 1))
    fio_pass --randseed=$pass
    echo $pass >>"$T/passes"
  done
}
has_more_lines() {
  local pid
  for pid in "${loads[@]}"; do ! has_ended "$pid" || die "a load has failed"; done
  (($(wc -l <"$1") > $2))
}
loads_go_on() {
  local passes rounds
  passes=$(wc -l <"$T/passes") rounds=$(wc -l <"$T/rounds")
  soon "fio ends a pass" has_more_lines "$T/passes" "$passes"
  soon "the cloud ends a round" has_more_lines "$T/rounds" "$rounds"
}

end_loads() {
  local pid
  loads_go_on
  touch "$T/stop"
  for pid in "${loads[@]}"; do wait "$pid" || die "a load has failed"; done
  loads=()
  say "fio verified $(wc -l <"$T/passes") passes, the cloud made $(wc -l <"$T/rounds") rounds"
}
all_is_there() {
  say "all is there"
  fio_pass --randseed="$(wc -l <"$T/passes")" --verify_only
  python contents.py check "$D"
}

# refused STATUS TEXT COMMAND...: it does not finalize, because a daemon lags.
refused() { ((old == level)) || expect_fail "$@"; }
levels_say() { "$LOLIGO" finalize --dir "$D" --dry-run | grep -qE "$1"; }
# cloud_level FIELD: a field of the cloud's status.
cloud_level() { "$LOLIGO" finalize --dir "$D" --dry-run --json | jq -e ".cloud.$1"; }
logs() { grep -qsE "$2" "$D"/log/"$1"*; }
# store_sums [TEST...]: of the files that pass these tests of `find`.
store_sums() {
  find "$D/mon" "$D/osd" "$D/cloud/store.db" "$D/cloud/secret" -type f "$@" -print0 | sort -z | xargs -0 cksum
}

say "a cluster and a cloud of the release, under load"
small_cluster "$RELEASED" 3 --mons 3 --no-osds --port 16789
"$RELEASED" up --dir "$D" --osds 3 --osd-size 256M >/dev/null
small_cloud "$RELEASED"
old=$(superblock_levels 0 | cut -d" " -f1)
python contents.py fill "$D"
python contents.py show "$D" | jq '{storage, cloud: (.cloud | {image, volume, snapshot, file})}' >"$D/contents.json"
"$LOLIGO" ceph osd pool create load 8 2>/dev/null
rbd pool init load
rbd create load/load --size 4M
touch "$T/passes" "$T/rounds"
fio_load &
loads+=($!)
python cloud_load.py "$D" "$T/stop" "$T/rounds" &
loads+=($!)
loads_go_on

say "upgrade; finalizing is refused while a daemon lags"
switch "$LOLIGO" mon.a mon.b mon.c osd.0
level=$(storage_level newest)
refused 16 "not been announced by osd.1, osd.2:" ceph format-level finalize
switch "$LOLIGO" osd.1 osd.2 cloud
cloud_old=$(cloud_level in_use)
cloud_new=$(cloud_level newest)
if ((cloud_old < cloud_new)); then
  expect_fail 1 "nothing is finalized: cloud: .* by agent\." "$LOLIGO" finalize --dir "$D"
fi
switch "$LOLIGO" agent
say "the new program makes an OSD and a monitor's store"
"$LOLIGO" up --dir "$D" --osds 4 --osd-size 256M >/dev/null
stop TERM mon.c
new_store "$LOLIGO"
start "$LOLIGO"
loads_go_on

say "rollback"
switch "$RELEASED" agent cloud osd.3
stop TERM osd.3
refused 16 "not been announced by osd.3:" "$LOLIGO" ceph format-level finalize
start "$RELEASED"
switch "$RELEASED" osd.2 osd.1 osd.0 mon.c mon.b mon.a
loads_go_on

say "upgrade again, monitors last"
switch "$LOLIGO" osd.0 osd.1 osd.2 osd.3 agent cloud mon.c mon.b mon.a
switch "$RELEASED" mon.b
stop TERM mon.b
soon "two monitors have a quorum" has_quorum_of 2
refused 16 "not been announced by mon.b:" "$LOLIGO" ceph format-level finalize
start "$LOLIGO"
if ((old == level)); then
  same "$("$LOLIGO" finalize --dir "$D" --dry-run | grep -c "nothing to finalize")" 2 "parts that are finalized"
  end_loads
  all_is_there
  say "ok: the release has the newest level"
  exit
fi
soon "the storage can be finalized" levels_say "^storage: format level $old .* can be finalized"
if ((cloud_old < cloud_new)); then
  soon "the cloud can be finalized" levels_say "^cloud: format level $cloud_old .* can be finalized"
else
  levels_say "^cloud: format level $cloud_old .* nothing to finalize" || die "the cloud has something to finalize"
fi

say "an erasure coded pool and S3 wait for the level"
ceph osd erasure-code-profile set coded k=2 m=1 crush-failure-domain=osd
create_coded_pool() { "$LOLIGO" ceph osd pool create coded 1 1 erasure coded --autoscale-mode off; }
if ((old < 3)); then
  expect_fail 95 "needs format level 3: finalize" create_coded_pool
  expect_fail 1 "S3 needs format level 3" "$LOLIGO" s3 init
fi

say "finalize, while osd.3 is down"
stop TERM osd.3
"$LOLIGO" finalize --dir "$D"
ceph format-level finalize
for id in 0 1 2; do soon "the store of osd.$id is at level $level" osd_is_at $id "$level"; done
same "$(superblock_levels 3)" "$old $old" "the store of osd.3"
loads_go_on

say "an OSD and a monitor of the release are refused, and so is an agent that lacks the cloud's level"
by_hand "$RELEASED" osd 3
soon "osd.3 is told why" logs osd.3 "osd.3 (may not boot|stops): format level $level is in use"
same "$("$LOLIGO" ceph osd dump -f json | jq '.osds[3].up')" 0 "osd.3 is up"
# Since release 0.3 it knows of levels, and ends by itself.
if ((old == 1)); then stop TERM osd.3; else soon "osd.3 has ended" has_ended "$(cat "$D/run/osd.3.pid")"; fi
stop TERM mon.c
new_store "$RELEASED"
by_hand "$RELEASED" mon c
soon "the others refuse mon.c" logs mon "member c is refused: format level $level is in use"
soon "two monitors have a quorum" has_quorum_of 2
stop TERM mon.c
start "$LOLIGO"
soon "the store of osd.3 is at level $level" osd_is_at 3 "$level"
create_coded_pool
ceph osd pool application enable coded rbd
timeout $((60 * PATIENCE)) rados -p coded put object "$D/contents.json"
if ((cloud_old < cloud_new)); then
  stop TERM agent
  "$RELEASED" up --dir "$D" >/dev/null
  soon "the agent is told why" logs agent "is in use, and this agent reads up to level $cloud_old"
  switch "$LOLIGO" agent
fi
end_loads

say "the release does not start on the stores, and changes nothing"
"$LOLIGO" down --dir "$D" >/dev/null
before=$(store_sums)
# Stores of level 1 name no level, so release 0.2 is stopped by redb's.
if ((old == 1)); then
  newer="Expected file format version <= 3, found 10"
  newer_osd="store format version.* $level"
  newer_cloud=$newer
else
  newer="format level $level is in use"
  newer_osd=$newer
  newer_cloud="format level $cloud_new is in use"
fi
for id in a b c; do expect_fail 1 "$newer" timeout 20 "$RELEASED" mon -i $id -c "$CEPH_CONF" -f; done
for id in 0 1 2 3; do
  expect_fail 1 "$newer_osd" timeout 20 "$RELEASED" osd -i $id -c "$CEPH_CONF" -f
done
if ((cloud_old < cloud_new)); then
  expect_fail 1 "$newer_cloud" timeout 20 "$RELEASED" cloud --dir "$D/cloud" --listen 127.0.0.1:15000 -f
fi
expect_fail 1 "$newer" "$RELEASED" up --dir "$D"
sed 's/allow \*/allow r/' "$D/ceph.mon.keyring" >"$T/other.keyring"
expect_fail 1 "there is a store already" "$LOLIGO" mon -i a -c "$CEPH_CONF" --mkfs --monmap "$D/monmap" --keyring "$T/other.keyring"
expect_fail 1 "mkfs does not overwrite" "$RELEASED" osd -i 0 -c "$CEPH_CONF" --mkfs
expect_fail 1 "$newer_osd" "$RELEASED" mon rebuild --dir "$D" --set-aside
same "$(store_sums)" "$before" "the stores"

# The releases write this file before they refuse. No program reads it, and the monitor corrects it.
before=$(store_sums ! -name min_mon_release)
expect_fail 1 "there is a store already" \
  "$RELEASED" mon -i a -c "$CEPH_CONF" --mkfs --monmap "$D/monmap" --keyring "$D/ceph.mon.keyring"
same "$(store_sums ! -name min_mon_release)" "$before" "the stores"

start "$LOLIGO"
soon "mon.a names its release" grep -qx 20 "$D/mon/ceph-a/min_mon_release"
all_is_there

say "monitors that are rebuilt go on at the OSDs' level"
"$LOLIGO" down --dir "$D" >/dev/null
# The cloud goes, because a rebuild loses its users.
rm -r "$D/cloud.json" "$D/cloud" "$D/agent"
"$LOLIGO" mon rebuild --dir "$D" --set-aside >/dev/null
start "$LOLIGO"
same "$(storage_level in_use)" "$level" "the level after a rebuild"
timeout $((60 * PATIENCE)) rados -p coded get object - | cmp - "$D/contents.json"
say "ok"
