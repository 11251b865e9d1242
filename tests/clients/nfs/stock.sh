#!/usr/bin/env bash
# Our commands about exports beside those of stock's manager, which has no orchestrator: both answer alike and
# store the same objects, and each reads the exports that the other has left. The steps are in stock.py.
# limit-seconds: 600
# loligo-only
# needs-stock-daemons
# shellcheck source=tests/clients/fs/lib.sh
. "$(dirname "$0")/../fs/lib.sh"
step() { /usr/bin/python3 -B "$(dirname "$0")/stock.py" "$@"; }
answers() {
  [ "$(ceph mgr stat -f json | jq -r .active_name)" = "$1" ] && timeout 5 "$LOLIGO" ceph nfs export ls shares >/dev/null 2>&1
}

cluster_up --osds 1 --fs
step prepare

say "stock's command line"
command ceph nfs cluster create shares --ingress --virtual-ip 192.0.2.9/24 --ingress-mode keepalive-only
same "$(command ceph nfs cluster info shares | jq -r .shares.virtual_ip)" 192.0.2.9
same "$(command ceph nfs cluster ls)" shares
command ceph nfs export create cephfs --cluster-id shares --pseudo-path /left --fsname cephfs --path /one \
  --readonly --client_addr 192.0.2.0/24 host.test --cmount_path / >/dev/null
command ceph nfs export info shares /left | sed s/'"ro"'/'"rw"'/ | command ceph nfs export apply shares -i -
left=$(ceph nfs export info shares /left)
same "$(jq -c .clients <<<"$left")" '[{"addresses":["192.0.2.0/24","host.test"],"access_type":"rw","squash":"none"}]'

say "ours answers"
step transcript >"$T/ours"

say "stock's answers"
mkdir "$T/mgr"
ceph auth get-or-create mgr.x mon 'allow profile mgr' osd 'allow *' mds 'allow *' >"$T/mgr/keyring"
ceph config set mon mon_mgr_builtin false
ceph-mgr -f -i x --keyring "$T/mgr/keyring" --mgr-data "$T/mgr" --log-file "$T/mgr/log" --admin-socket "$T/mgr/asok" \
  >"$T/mgr/out" 2>&1 &
MDS_PID[manager]=$!
disown
await 90 "stock's manager answers" answers x
same "$(ceph nfs export info shares /left)" "$left" "our export, as stock reads it"
step transcript >"$T/stock"
ceph nfs export create cephfs shares /right cephfs /two --client_addr 192.0.2.1 --squash root >/dev/null
right=$(ceph nfs export info shares /right)

say "ours goes on"
mds_kill manager
ceph config set mon mon_mgr_builtin true
await 60 "our manager answers" answers a
same "$(ceph nfs export info shares /right)" "$right" "stock's export, as we read it"
ceph nfs export rm shares /right

diff -u "$T/stock" "$T/ours" || die "the answers differ"
say "ok: $(grep -c '^\$' "$T/ours") commands"
