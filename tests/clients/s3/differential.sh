#!/usr/bin/env bash
# Random calls of S3, Swift, IAM and STS get the answers of radosgw and MinIO, or differ as listed.
# docs/develop/s3-differential.md has the details.
# downloads
# needs-s3-client
# needs-stock-daemons
# needs-debian: radosgw
# limit-seconds: 3600
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/s3/lib.sh
. "$(dirname "$0")/lib.sh"

[ -x "$TOOLS/minio/bin/minio" ] || micromamba create -q -y -p "$TOOLS/minio" -c conda-forge minio-server=2025.01.20

# Each commit has seeds of its own, so a round tries new calls, and a failure can be repeated.
first=$((0x$(git -C "$HERE" rev-parse --short=7 HEAD)))
export LOLIGO_SEEDS=${LOLIGO_SEEDS:-$first..$((first + 560))} PYTHONPATH=$HERE/../..
say "LOLIGO_SEEDS=$LOLIGO_SEEDS"

# Only the download needs the host's network.
unshare --net bash -c 'ip link set lo up && exec /usr/bin/python3 -m differential.s3'
say ok
