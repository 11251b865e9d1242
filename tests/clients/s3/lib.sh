# shellcheck shell=bash
# S3 on the script's cluster. Scripts source ../lib.sh first.

HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck disable=SC2034 # The scripts use it.
TOOLS=$HERE/../../../target/tools
export PYTHONPATH=$HERE/support:$HERE/..${PYTHONPATH:+:$PYTHONPATH} PYTHONDONTWRITEBYTECODE=1 no_proxy=127.0.0.1,localhost,.localhost
# No client looks for keys anywhere but in its environment.
export AWS_EC2_METADATA_DISABLED=true AWS_CONFIG_FILE=/dev/null AWS_SHARED_CREDENTIALS_FILE=/dev/null

# The first gateway, by `up --s3`. It stops with the cluster.
s3_up() {
  CLUSTER=$(dirname "$CEPH_CONF")
  "$LOLIGO" up --dir "$CLUSTER" --s3 >/dev/null
  # shellcheck source=/dev/null
  . "$CLUSTER/s3rc"
}

# Once the garbage is collected, nothing is damaged, left over or pending.
s3_is_clean() {
  "$LOLIGO" radosgw-admin gc process --include-all
  "$LOLIGO" s3 check | tee "$T/check"
  grep -q ' 0 pending; 0 damaged, 0 orphans' "$T/check" || die "the store is not clean"
}
