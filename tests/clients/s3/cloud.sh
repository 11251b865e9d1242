#!/usr/bin/env bash
# S3 in a cloud: the catalog, EC2 keys, a project's buckets, and `openstack container` and `object`.
# With LOLIGO_LONG=1 also the web pages of a cloud and of a cluster alone, in Chromium.
# loligo-only
# needs-openstack
# needs-s3-client
# needs-browser
# limit-seconds: 400
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/s3/lib.sh
. "$(dirname "$0")/lib.sh"
OURS=$PYTHONPATH
# shellcheck source=tests/clients/cloud/api/lib.sh
. "$HERE/../cloud/api/lib.sh"
PYTHONPATH=$OURS:$HERE/../web

if [ -n "${LOLIGO_LONG:-}" ]; then
  s3_up
  "$BROWSER_PYTHON" "$HERE/pages.py" "$(cat "$CLUSTER/dashboard/url")" "Ceph user=client.admin" "Key=$(ceph auth get-key client.admin)"
fi
fake_cloud_up <<<$'[identity]\npassword_hash_rounds = 4'
export CEPH_CONF=$D/ceph.conf
s3_up
# shellcheck source=/dev/null
. "$D/openrc"
cd "$T" && head -c 5M /dev/urandom >large
# Its exit code says nothing here: in Debian 13 it is always 1.
shell() { openstack -q >said || :; }
shell <<'END'
container create photos
container set --property color=red photos
object create photos large
object set --property kind=test photos large
object list --long photos -f json
object show photos large -f json
container show photos -f json
object save --file back photos large
object store account show -f json
END
cmp large back
for wanted in '"Bytes": 5242880' '"Kind": "test"' '"Color": "red"' '"Containers": "1"'; do
  grep -qi "$wanted" said || die "no $wanted in $(cat said)"
done
/usr/bin/python3 "$HERE/cloud.py"
if [ -n "${LOLIGO_LONG:-}" ]; then
  "$BROWSER_PYTHON" "$HERE/pages.py" "${OS_AUTH_URL%/identity*}/dashboard/" User=admin "Password=$OS_PASSWORD"
fi
printf '%s\n' 'container delete --recursive photos' 'container list -f json' | shell
grep -qF '[]' said || die "containers after their deletion: $(cat said)"
s3_is_clean
say ok
