#!/usr/bin/env bash
# `ceph fs volume`, `subvolumegroup`, `subvolume` and `clone` as ceph-csi and Manila use them, with libcephfs as the judge of
# clones and of rights. Clones go on through kill -9 of the MDS and of the manager. The steps are in volumes.py.
# limit-seconds: 240
# loligo-only
# needs-stock-mds
# shellcheck source=tests/clients/fs/lib.sh
. "$(dirname "$0")/lib.sh"
step() { /usr/bin/python3 -B "$(dirname "$0")/volumes.py" "$@"; }

cluster_up --osds 1
fs_up
mds_start a; await_active a
same "$(ceph auth ls 2>/dev/null | grep -c mgr_volumes || :)" 0 "users of the manager before the first command"

say "ceph-csi: snapshots, clones, retained snapshots"; step csi
say "Manila: namespaces, authorize, evict"; step manila
say "bad names and missing rights"; step refusals
say "clones that are canceled, or fail"; step cancel

say "kill -9 of the MDS during a clone"
mds_start b
step begin_clone through_failover
mds_kill a; ceph mds fail a 2>/dev/null
step check_clone through_failover

say "kill -9 of the manager during a clone"
step begin_clone through_restart
monitor=$(cat "$T/c/run/mon.a.pid"); kill -9 "$monitor"; await 30 "the monitor ends" is_gone "$monitor"
cluster_up
step check_clone through_restart

say "removed subvolumes leave no data"; step empty

say "a volume is made and removed"
same "$(ceph fs volume create second 2>&1)" "Volume created successfully (no MDS daemons created)"
mds_start c; await_active c
ceph fs subvolume create second s
same "$(ceph fs volume info second | jq -c '[.pools.data[].name, .used_size >= 0]')" '["cephfs.second.data",true]'
expect_fail 1 "PERMANENTLY DESTROY" ceph fs volume rm second
ceph config set mon mon_allow_pool_delete true
same "$(ceph fs volume rm second --yes-i-really-mean-it)" "metadata pool: cephfs.second.meta data pool: ['cephfs.second.data'] removed"
same "$(ceph fs volume ls | jq -c .) $(ceph osd pool ls | xargs)" '[{"name":"cephfs"}] meta data'
say ok
