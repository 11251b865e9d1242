#!/usr/bin/env bash
# The manager and the MDS are killed while a subvolume, a snapshot or a volume is removed. The removal ends or can be
# repeated, and all other data is whole. The steps are in interruptions.py.
# limit-seconds: 240
# loligo-only
# shellcheck source=tests/clients/fs/lib.sh
. "$(dirname "$0")/lib.sh"
step() { /usr/bin/python3 -B "$(dirname "$0")/interruptions.py" "$@"; }
monitor() { cat "$T/c/run/mon.a.pid"; }
# restart PID...: kills the monitor, which is also the manager, and these processes. `loligo up` starts its own again.
restart() {
  local pid
  for pid in "$(monitor)" "$@"; do
    kill -9 "$pid"
    await 30 "process $pid ends" is_gone "$pid"
  done
  cluster_up
}
replace_mds() {
  ceph mds fail a 2>/dev/null
  mds_start a
  await_active a
}

cluster_up --osds 1
fs_up
mds_start a
await_active a
step fill

say "subvolume rm"
step freeze_a_purge "$(monitor)"
restart "${MDS_PID[a]}"
replace_mds
step check_purge
step check_neighbour

say "subvolume snapshot rm, before the OSD has trimmed"
osd=$(cat "$T/c/run/osd.0.pid")
ceph osd set nosnaptrim 2>/dev/null
ceph fs subvolume snapshot rm "$FS" neighbour first
ceph osd unset nosnaptrim 2>/dev/null
restart "${MDS_PID[a]}" "$osd"
replace_mds
same "$(ceph fs subvolume snapshot ls "$FS" neighbour | jq -c .)" '[{"name":"second"}]'
step check_neighbour

say "volume rm, between its two pools"
ceph config set mon mon_allow_pool_delete true
ceph fs volume create second >/dev/null 2>&1
ceph osd pool set cephfs.second.data nodelete true 2>/dev/null
expect_fail 1 nodelete ceph fs volume rm second --yes-i-really-mean-it
restart
same "$(ceph osd pool ls | xargs)" "meta data cephfs.second.data"
ceph osd pool set cephfs.second.data nodelete false 2>/dev/null
ceph fs volume rm second --yes-i-really-mean-it >/dev/null
same "$(ceph osd pool ls | xargs)" "meta data"

say "volume rm spares the pools that fs rm has left"
ceph fs volume create third >/dev/null 2>&1
ceph fs fail third 2>/dev/null
ceph fs rm third --yes-i-really-mean-it
expect_fail 2 "doesn't exist" ceph fs volume rm third --yes-i-really-mean-it
same "$(ceph osd pool ls | xargs)" "meta data cephfs.third.meta cephfs.third.data"

say "and those that were put to use again after an interrupted volume rm"
pools=(cephfs.third.meta cephfs.third.data)
# mark POOL...: does what `fs volume rm third` does before it removes the file system.
mark() {
  local pool
  for pool; do
    ceph osd pool application set "$pool" cephfs removed_with_volume third 2>/dev/null
  done
}
remove_and_check() {
  ceph fs fail recovered 2>/dev/null
  ceph fs rm recovered --yes-i-really-mean-it
  expect_fail 2 "doesn't exist" ceph fs volume rm third --yes-i-really-mean-it
}
recover() { ceph fs new recovered "${pools[@]}" --force --recover 2>/dev/null; }
mark "${pools[@]}"
recover
remove_and_check

for revival in "set recovered joinable true" "reset recovered --yes-i-really-mean-it"; do
  recover
  mark "${pools[@]}"
  # shellcheck disable=SC2086
  ceph fs $revival 2>/dev/null
  remove_and_check
done

recover
ceph osd pool create extra 1 2>/dev/null
ceph fs add_data_pool recovered extra 2>/dev/null
mark extra
ceph fs rm_data_pool recovered extra 2>/dev/null
remove_and_check
same "$(ceph osd pool ls | xargs)" "meta data ${pools[*]} extra"
step check_neighbour
say ok
