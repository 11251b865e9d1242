#!/usr/bin/env bash
# A range on the blocklist, as ceph-csi fences a node: its watches end, its mounts are evicted, its I/O fails, and others go on.
# loligo-only
# needs-stock-mds
# needs-ceph-20
[ -n "${FENCING_NETWORK:-}" ] || FENCING_NETWORK=1 CEPH_CONF='' exec unshare --net bash "$0"
# shellcheck source=tests/clients/fs/lib.sh
. "$(dirname "$0")/lib.sh"
ip link set lo up
ip address add 127.0.9.5/32 dev lo
# connect_from ADDRESS: clients that start from now on have this address.
connect_from() { ip route replace table local local 127.0.0.1 dev lo src "$1"; }
watchers_are() { rados -p data listwatchers object >"$T/watchers" && [ "$(grep -c =127.0.9.5: "$T/watchers")" = "$1" ]; }
sessions_are() { [ "$(ceph tell mds.a session ls | jq length)" = "$1" ]; }
csi() { command ceph --id csi --keyring "$T/csi" osd blocklist range "$@"; }
# The file of `getmap` has Ceph 20's pools, which Ceph 16's tool cannot decode.
# shellcheck disable=SC2016
print_map() { unshare --mount sh -ec 'mount --bind "$1" "$0/tmp"; chroot "$0" osdmaptool --print /tmp/map' "$CEPH_20" "$T"; }

fs_up
mds_start a; await_active a
ceph auth get-or-create client.csi mon 'profile rbd, allow command "osd blocklist"' >"$T/csi"
rados -p data put object /etc/hostname
fs_mount "$T/other"
connect_from 127.0.9.5
fs_mount "$T/lost"
exec {file}>"$T/lost/file"; echo before >&$file; sync "$T/lost/file"
mkfifo "$T/input"
rados -p data watch object <>"$T/input" >/dev/null 2>&1 {file}>&- &
CLIENT_PID[watcher]=$!
disown
await 20 "the node watches" watchers_are 1
connect_from 127.0.0.1

say "the fence"
csi add 127.0.9.0/24 157784760
await 10 "its watch ends" watchers_are 0
await 10 "its session ends" sessions_are 1
connect_from 127.0.9.5
expect_fail 1 "after transport endpoint shutdown" rados -p data put object /etc/hostname
echo after >>"$T/other/file"
same "$(cat "$T/other/file")" $'before\nafter'
ceph osd getmap -o "$T/map" 2>/dev/null
same "$(print_map 2>/dev/null | grep ^range)" "$(ceph osd dump | grep '^range blocklist cidr:127.0.9.0:0/24 ')" "stock's reading of the map"

say "the fence is lifted"
csi rm 127.0.9.0/24
rados -p data put object /etc/hostname
say ok
