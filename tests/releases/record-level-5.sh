#!/usr/bin/env bash
# Records a cluster that holds the formats of level 5: record-level-5.sh RELEASE PROGRAM
# shellcheck source=tests/clients/mixed/support/fixed_folder.sh
. "$(dirname "$0")/../clients/mixed/support/fixed_folder.sh"
RELEASE=$1
export LOLIGO=$2

small_cluster "$LOLIGO" 1 --port 16789 --no-osds --no-steward
"$LOLIGO" up --dir "$D" --osds 3 --osd-size 256M >/dev/null

# The provider and the image's source are the recorder's own server. No authorization of a saved user must lapse.
options='[host_failure]
enabled = false
[import_filtering_opts]
allowed_hosts = 127.0.0.1
allowed_ports = 18080
[openid]
name = staff
issuer = http://127.0.0.1:18080
client_id = cloud
client_secret = saved
authorization_ttl = 50000000'
small_cloud "$LOLIGO" "$options" --empty --tls --hosts 2 --fake-vcpus 16 --fake-memory 4G
"$LOLIGO" up --dir "$D" --steward --s3 --s3-port 17480 >/dev/null

mkdir "$D/clusters"
D=$D/clusters/other small_cluster "$LOLIGO" 1 --port 16791 --no-osds --no-steward
D=$D/clusters/rebuilt small_cluster "$LOLIGO" 1 --port 16793 --no-osds --no-steward

/usr/bin/python3 -B -m saved_level_5
pack "$RELEASE" level-5
