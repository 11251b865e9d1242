#!/usr/bin/env bash
# MinIO and radosgw still give the responses in tests/integration/s3/golden, with which test_responses.py compares ours.
# LOLIGO_RECORD=1 records them anew.
# downloads
# needs-s3-client
# needs-stock-daemons
# needs-debian: radosgw
# limit-seconds: 600
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/s3/lib.sh
. "$(dirname "$0")/lib.sh"
STOCK=$HERE/../../bench/stock.sh
GOLDEN=$HERE/../../integration/s3/golden

# Only the download needs the host's network.
if [ "${1:-}" != isolated ]; then
  [ -x "$TOOLS/minio/bin/minio" ] || micromamba create -q -y -p "$TOOLS/minio" -c conda-forge minio-server=2025.01.20
  unshare --net bash "$0" isolated
  exit
fi
ip link set lo up
export AWS_ACCESS_KEY_ID=tester AWS_SECRET_ACCESS_KEY=a0secret0of0the0tester CEPH_CONF=$T/stock/ceph.conf
trap 'jobs -p | xargs -r kill -9; bash "$STOCK" down "$T/stock"; rm -rf "$T"' EXIT

# compare NAME PORT HEALTH_PATH, of the server that was started last
compare() {
  export AWS_ENDPOINT_URL=http://127.0.0.1:$2
  until curl -fso /dev/null "$AWS_ENDPOINT_URL$3"; do
    kill -0 $! || die "$1 has ended: $(tail "$T/$1.log")"
    sleep 0.5
  done

  /usr/bin/python3 -m harness.s3_transcript >"$T/$1.jsonl"
  [ -z "${LOLIGO_RECORD:-}" ] || cp "$T/$1.jsonl" "$GOLDEN"
  diff "$GOLDEN/$1.jsonl" "$T/$1.jsonl" || die "$1 responds otherwise than recorded"
}

say "$("$TOOLS/minio/bin/minio" --version | sed -n 1p)"
HOME=$T MINIO_ROOT_USER=$AWS_ACCESS_KEY_ID MINIO_ROOT_PASSWORD=$AWS_SECRET_ACCESS_KEY MINIO_UPDATE=off MINIO_BROWSER=off \
  "$TOOLS/minio/bin/minio" server --address 127.0.0.1:9000 "$T/minio" >"$T/minio.log" 2>&1 &
compare minio 9000 /minio/health/cluster

say "$(radosgw --version)"
# One OSD in memory is enough for responses.
sed -e '/ceph-mgr/d; s/= bluestore/= memstore/; s/\(default.* size =\) ./\1 1/' "$STOCK" >"$T/stock.sh"
bash "$T/stock.sh" up "$T/stock" 3300 1
ceph config set global osd_pool_default_pg_num 4
radosgw-admin user create --uid tester --display-name tester --access-key "$AWS_ACCESS_KEY_ID" \
  --secret "$AWS_SECRET_ACCESS_KEY" >/dev/null
radosgw -f -n client.admin --rgw-frontends 'beast endpoint=127.0.0.1:7480' --rgw-data "$T" --rgw-thread-pool-size 8 \
  >"$T/radosgw.log" 2>&1 &
compare radosgw 7480 /
say ok
