#!/usr/bin/env bash
# Records the samples in this folder anew from stock's MDS and libcephfs. As root, after a build:
#   unshare -n bash -c 'ip link set lo up; crates/fs/fs-types/tests/golden/record.sh'
here=$(dirname "$0")
# shellcheck source=tests/clients/fs/lib.sh
. "$here/../../../../../tests/clients/fs/lib.sh"
fs_up
mds_start a stock; await_active a
rm -rf "$here/messages" "$here/records"
/usr/bin/python3 "$here/record.py"
