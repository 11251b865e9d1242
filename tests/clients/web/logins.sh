#!/usr/bin/env bash
# In Chromium: single sign-on by Debian's Glewlwyd, a login with TOTP, and a server's graphs across a restart.
# loligo-only
# needs-browser
# needs-openstack
# needs-debian: oathtool sqlite3 glewlwyd-common libcbor0.8 libconfig9 libhoel1.4 libiddawc1.1 libulfius2.7
# downloads
# limit-seconds: 400
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/cloud/api/lib.sh
. "$HERE/../cloud/api/lib.sh"

# Installed, it would start a service on all addresses.
(cd "$T" && apt-get -qq download glewlwyd 2>/dev/null && dpkg-deb --extract glewlwyd_*.deb provider)
unset "${!OS_@}" http_proxy https_proxy HTTP_PROXY HTTPS_PROXY
openssl req -x509 -nodes -subj /CN=ca -newkey rsa:2048 -keyout "$T/ca.key" -out "$T/ca.pem" 2>/dev/null
openssl req -new -nodes -subj /CN=provider -newkey rsa:2048 -keyout "$T/provider.key" 2>/dev/null |
  openssl x509 -req -CA "$T/ca.pem" -CAkey "$T/ca.key" -extfile <(echo subjectAltName=DNS:localhost) -out "$T/provider.pem" 2>/dev/null
PROVIDER=https://localhost:$(/usr/bin/python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
fake_cloud_up <<END
[identity]
password_hash_rounds = 4
[openid]
name = staff
issuer = $PROVIDER/api/oidc
client_id = cloud
client_secret = its-secret
ca_file = $T/ca.pem
scope = openid
user_claim = login
groups_claim = groups
END
PROVIDER=$PROVIDER "$BROWSER_PYTHON" -B "$HERE/logins.py" "$D" "$T"
say ok
