#!/usr/bin/env bash
# Our commands about volumes beside those of stock's manager, on one file system: both answer some 120 commands alike and store
# the same files, and each goes on with the subvolumes, users and clones that the other has left. The steps are in volumes_stock.py.
# limit-seconds: 240
# loligo-only
# needs-stock-daemons
# needs-stock-mds
# shellcheck source=tests/clients/fs/lib.sh
. "$(dirname "$0")/lib.sh"
step() { /usr/bin/python3 -B "$(dirname "$0")/volumes_stock.py" "$@"; }
delay() { ceph config set mgr mgr/volumes/snapshot_clone_delay "$1"; }
answers() { [ "$(ceph mgr stat -f json | jq -r .active_name)" = "$1" ] && timeout 5 "$LOLIGO" ceph fs volume ls >/dev/null 2>&1; }
stock_manager() {
  mkdir -p "$T/mgr"
  ceph auth get-or-create mgr.x mon 'allow profile mgr' osd 'allow *' mds 'allow *' >"$T/mgr/keyring"
  ceph config set mon mon_mgr_builtin false
  TZ=UTC ceph-mgr -f -i x --keyring "$T/mgr/keyring" --mgr-data "$T/mgr" --log-file "$T/mgr/log" --admin-socket "$T/mgr/asok" >"$T/mgr/out" 2>&1 &
  # (So that it ends with the script.)
  MDS_PID[manager]=$!
  disown
  await 60 "stock's manager answers" answers x
}
our_manager() {
  mds_kill manager
  ceph config set mon mon_mgr_builtin true
  await 60 "our manager answers" answers a
}

cluster_up --osds 1
fs_up
ceph osd pool create more 8 --autoscale-mode off 2>/dev/null; ceph fs add_data_pool "$FS" more 2>/dev/null
ceph config set mon mon_allow_pool_delete true
ceph config set mgr mgr/volumes/max_concurrent_clones 1
# Stock's manager waits for the journal, which stock's MDS writes with its tick.
[ "$MDS" = loligo ] || ceph config set mds mds_tick_interval 0.2
mds_start a; await_active a

say "ours answers, and leaves a clone"
delay $((4 * PATIENCE)); step transcript >"$T/ours"
delay 1000; step leave by_ours
say "stock's finishes that, answers, and leaves a clone"
ceph config set mon mon_mgr_builtin false; delay $((4 * PATIENCE))
stock_manager
step take_over by_ours
step transcript >"$T/stock"
step leave by_stock
say "ours finishes that"
our_manager
step take_over by_stock
diff -u "$T/stock" "$T/ours" || die "the answers differ"
say "ok: $(grep -c '^\$' "$T/ours") commands"
