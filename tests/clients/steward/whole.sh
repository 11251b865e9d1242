#!/usr/bin/env bash
# Buckets, file systems and settings come back equal on a new cluster, also after kills, and restic restores the files.
# The long form adds refusals, lost and sparse packs, the restored schedule, and a cluster that has S3 already.
# loligo-only
# needs-debian: restic ceph-fuse python3-boto3
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/steward/lib.sh
. "$(dirname "$0")/lib.sh"

export AWS_EC2_METADATA_DISABLED=true AWS_CONFIG_FILE=/dev/null AWS_SHARED_CREDENTIALS_FILE=/dev/null
export RESTIC_REPOSITORY=$T/store RESTIC_PASSWORD_FILE=$T/key RESTIC_CACHE_DIR=$T/cache

own_cluster --osds 1 --osd-size 8G
mkdir -m 700 "$OWN/cloud" && printf '[identity]\npassword_hash_rounds = 4\n' >"$OWN/cloud/cloud.conf"
"$LOLIGO" up --dir "$OWN" --cloud --fake-hypervisor --steward --s3 --fs >/dev/null
/usr/bin/python3 "$HERE/whole.py"
say ok
