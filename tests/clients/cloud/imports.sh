#!/usr/bin/env bash
# web-download from mock servers on loopback, with its guards and a killed cloud: see imports.py.
# loligo-only
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/cloud/api/lib.sh
. "$HERE/api/lib.sh"

certificate() { openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$1" -keyout "$T/$1.key" -out "$T/$1.pem" "${@:2}" 2>/dev/null; }
leaf=(-addext subjectAltName=IP:127.0.0.2 -addext basicConstraints=CA:FALSE)
certificate ca
certificate trusted "${leaf[@]}" -CA "$T/ca.pem" -CAkey "$T/ca.key"
certificate untrusted "${leaf[@]}"

fake_cloud_up <<CONF
[import_filtering_opts]
allowed_hosts = 127.0.0.2, localhost
allowed_ports =
ca_file = $T/ca.pem
CONF
LOLIGO=$LOLIGO /usr/bin/python3 -B "$HERE/imports.py" "$D" "$T"
say ok
