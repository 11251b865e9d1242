# What the cases share. Each is a failure that CephFS users have reported, between two mounts, X and Y.
# `FILES=N` runs a case at another size.
# shellcheck shell=bash
# shellcheck source=tests/clients/fs/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"
export X=$T/x Y=$T/y

# serve loligo|stock [FLAG...]: a file system, and the active daemon `a`.
serve() { fs_up; mds_start a "$@"; await_active a; }
# load ACTION ARGUMENT...: see load.py.
load() { /usr/bin/python3 "$(dirname "${BASH_SOURCE[0]}")/load.py" "$@"; }
# admin NAME COMMAND...: asks a daemon through its admin socket.
admin() { command ceph --admin-daemon "$T/mds.$1/asok" "${@:2}"; }
# client_status DIR FILTER: a field of a mount's status.
client_status() { command ceph --admin-daemon "$1.asok" status | jq -r "$2"; }
is_blocklisted() { ceph osd blocklist ls 2>/dev/null | grep -qF "${1#*v1:}"; }
# Also counts the clones of snapshots, which no listing shows. Stock purges some files only when it trims its journal.
data_pool_is_empty() {
  [ "$MDS" = loligo ] || admin a flush journal >/dev/null
  [ -z "$(rados -p data ls)" ] && [ "$(ceph df -f json | jq '.pools[] | select(.name == "data").stats.objects')" = 0 ]
}
