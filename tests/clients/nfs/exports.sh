#!/usr/bin/env bash
# `up --nfs`, with libnfs as the client: exports come, narrow, move and go while one Ganesha runs. Odd paths stay
# text, commands that were cut off can be repeated, and no key is in a support bundle. The steps are in exports.py.
# loligo-only
# needs-debian: nfs-ganesha nfs-ganesha-ceph libnfs-utils python3-cephfs
# limit-seconds: 200
# libnfs knows only port 2049.
[ -n "${NFS_TEST_NETWORK:-}" ] || NFS_TEST_NETWORK=1 exec unshare --net bash "$0" "$@"
# shellcheck source=tests/clients/fs/lib.sh
. "$(dirname "$0")/../fs/lib.sh"
# shellcheck source=tests/clients/nfs/lib.sh
. "$(dirname "$0")/lib.sh"

ip link set lo up
cluster_up --osds 1 --nfs
/usr/bin/python3 -B "$(dirname "$0")/exports.py" "$T" || die "$(tail -n 40 "$T/c/log/nfs.log")"
say ok
