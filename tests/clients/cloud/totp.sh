#!/usr/bin/env bash
# Logins with TOTP by stock's keystoneauth, with oathtool as the authenticator.
# loligo-only
# needs-openstack
# needs-debian: oathtool
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/cloud/api/lib.sh
. "$HERE/api/lib.sh"

fake_cloud_up <<<$'[identity]\npassword_hash_rounds = 4'
no_proxy=127.0.0.1 /usr/bin/python3 -B "$HERE/totp.py" "$D"
say ok
