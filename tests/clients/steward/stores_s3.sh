#!/usr/bin/env bash
# MinIO as a store: with Object Lock, behind tinyproxy, and through five minutes of 503. restic is the judge.
# loligo-only
# downloads
# needs-s3-client
# needs-debian: restic tinyproxy-bin
# limit-seconds: 900
here=$(realpath "$(dirname "$0")")

# This runs before the script leaves the network.
tools=${DOWNLOADS:-$here/../../../target/tools}
export MINIO=$tools/minio/bin/minio
[ -x "$MINIO" ] || micromamba create -q -y -p "$tools/minio" -c conda-forge minio-server || exit
[ -n "${STORES_NETWORK:-}" ] || STORES_NETWORK=1 exec unshare --net bash "$0" "$@"
# shellcheck source=tests/clients/lib.sh
. "$here/../lib.sh"
# shellcheck source=tests/clients/steward/lib.sh
. "$here/lib.sh"

ip link set lo up
unset http_proxy https_proxy no_proxy HTTP_PROXY HTTPS_PROXY NO_PROXY
own_cluster --steward --osds 1 --osd-size 1G
cd "$T"
/usr/bin/python3 "$HERE/stores_s3.py"
say ok
