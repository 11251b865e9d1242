#!/usr/bin/env bash
# In Chromium: images from a URL and the catalog, an OVA, the search, groups, tokens, hosts' load, and a long session.
# loligo-only
# needs-browser
# limit-seconds: 900
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/cloud/api/lib.sh
. "$HERE/../cloud/api/lib.sh"

# The agents ask this one, so the number of updates does not depend on the machine.
mkdir "$T/bin"
cat >"$T/bin/apt-get" <<'END'
#!/bin/sh
echo 'Inst tzdata [1] (2 Debian:12/stable [all])'
echo 'Inst libssl3 [1] (2 Debian-Security:12/stable-security [amd64])'
END
chmod +x "$T/bin/apt-get"
PATH=$T/bin:$PATH

# The only source is a mock, which newcomer.py starts at this port.
PORT=$(/usr/bin/python3 -c 'import socket; print(socket.create_server(("127.0.0.2", 0)).getsockname()[1])')
trap fake_cloud_down EXIT
unset CEPH_CONF
"$LOLIGO" up --dir "$D" --osds 1 --osd-size 8G >/dev/null </dev/null
mkdir -m 700 "$D/cloud"
cat >"$D/cloud/cloud.conf" <<END
[identity]
password_hash_rounds = 4
[import_filtering_opts]
allowed_hosts = 127.0.0.2
allowed_ports =
[image_catalog]
office = http://127.0.0.2:$PORT/office.img http://127.0.0.2:$PORT/SHA256SUMS Office Linux 1
END
"$LOLIGO" up --dir "$D" --cloud --fake-hypervisor --hosts 2 >/dev/null

LOLIGO=$LOLIGO "$BROWSER_PYTHON" -B "$HERE/newcomer.py" "$D" "$T" "$PORT"
say ok
