#!/usr/bin/env bash
# The stock `openstack` client with our identity service: everything that it creates, lists and deletes there, whom it refuses, and a cloud that is killed in between.
# limit-seconds: 120
# loligo-only
# needs-openstack
. "$(dirname "$0")/lib.sh"
HERE=$(cd "$(dirname "$0")" && pwd)
# (Commands run inside one Python process: each start of the client takes two seconds.)
trap 'status=$?; [ ! -e "$T/cloud/cloud.pid" ] || kill "$(cat "$T/cloud/cloud.pid")" 2>/dev/null; [ $status = 0 ] || tail -20 "$T/cloud/cloud.log"; rm -rf "$T"; [ $status = 0 ] || echo "FAILED: $0 (exit $status)"' EXIT
say "a cloud of one command"
"$LOLIGO" cloud --dir "$T/cloud" --listen 127.0.0.1:0
same "$(stat -c %a "$T/cloud/openrc" "$T/cloud/clouds.yaml" "$T/cloud/secret" | sort -u)" 600
/usr/bin/python3 "$HERE/o_identity.py" "$T/cloud" "$LOLIGO"
say "no password or key lies open in the store"
. "$T/cloud/openrc"
! grep -raqE "$OS_PASSWORD|"'\$2b\$' "$T/cloud/store.db" || die "a secret can be read in the store"
