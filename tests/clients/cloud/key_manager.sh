#!/usr/bin/env bash
# `openstack secret` does its jobs. A secret is in the cloud's backup, and in no file, log or support bundle.
# loligo-only
# needs-debian: python3-openstackclient python3-barbicanclient
# limit-seconds: 1200
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/cloud/api/lib.sh
. "$HERE/api/lib.sh"

fake_cloud_up <<<$'[identity]\npassword_hash_rounds = 4'
# shellcheck source=/dev/null
. "$D/openrc"
# shows WANTED ARGUMENTS...
shows() {
  local seen
  seen=$(openstack "${@:2}" -f value | xargs)
  [ "$seen" = "$1" ] || die "${*:2}: $seen, not $1"
}
store() { openstack secret store -f value -c 'Secret href' "$@"; }
# Its length is a multiple of 3, so its base64 has no padding.
WORD=correct-horse-battery-staple-1

say "secrets"
word=$(store --name word --payload $WORD)
shows $WORD secret get --payload "$word"
head -c 30000 /dev/urandom >"$T/random"
random=$(store --name random --file "$T/random")
openstack secret get --payload_content_type application/octet-stream --file "$T/fetched" "$random"
cmp "$T/random" "$T/fetched"
later=$(store --name later)
openstack secret update "$later" filled
shows filled secret get --payload "$later"
shows "word random later" secret list -c Name

say "a container and an ACL"
container=$(openstack secret container create --name pair --secret "one=$word" --secret "two=$later" -f value -c 'Container href')
shows "pair generic" secret container list -c Name -c Type
openstack acl user add --user somebody --no-project-access "$word" >/dev/null
shows "False [somebody]" acl get "$word" -c 'Project Access' -c Users
openstack acl delete "$word"
/usr/bin/python3 - "$container" <<'END'
import sys

import openstack
from barbicanclient.client import Client

containers = Client(session=openstack.connect().session).containers
assert containers.register_consumer(sys.argv[1], "site", "https://example.com").consumers
containers.remove_consumer(sys.argv[1], "site", "https://example.com")
assert not containers.get(sys.argv[1]).consumers
END
openstack secret container delete "$container"

say "a new secret of the cloud, a backup, and a support bundle"
"$LOLIGO" cloud replace-secret --dir "$D" >/dev/null
"$LOLIGO" cloud backup "$T/records" --dir "$D" >/dev/null
"$LOLIGO" support-bundle "$T/bundle.tar.gz" --dir "$D" >/dev/null
mkdir "$T/bundle" && tar -xf "$T/bundle.tar.gz" -C "$T/bundle"
grep -q "${word##*/}" "$D/log/cloud.audit.log" || die "the audit log does not name the secret"
grep -r -l -F -e $WORD -e "$(printf %s $WORD | base64)" "$D/log" "$D/cloud" "$T/bundle" && die "these have the payload"

say "the backup brings a deleted secret back"
openstack secret delete "$word"
shows "random later" secret list -c Name
"$LOLIGO" down --dir "$D" >/dev/null
mv "$D/cloud" "$T/former"
"$LOLIGO" cloud restore "$T/records" --dir "$D" >/dev/null
"$LOLIGO" up --dir "$D" >/dev/null
shows $WORD secret get --payload "$word"
say ok
