#!/usr/bin/env bash
# TLS: a plain cloud switches while its agents run or are down; the operator's certificates; a new cloud with TLS.
# loligo-only
# needs-openstack
# limit-seconds: 180
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"

D=$T/c
clean_up() {
  local status=$?
  [ $status = 0 ] || { tail -n 12 "$D"/log/{cloud,agent}* || :; echo "FAILED: $0 (exit $status)"; }
  "$LOLIGO" down --dir "$D" >/dev/null || :
  rm -rf "$T"
}
trap clean_up EXIT
unset "${!OS_@}" http_proxy https_proxy HTTP_PROXY HTTPS_PROXY
up() { "$LOLIGO" up --dir "$D" "$@" >/dev/null; }
tls() { "$LOLIGO" tls --openrc "$D/openrc" "$@"; }
soon() { for _ in $(seq $((100 * PATIENCE))); do "${@:2}" && return; sleep 0.1; done; die "$1"; }
is_gone() { ! grep -qs 'State:.[^Z]' "/proc/$1/status"; }
end() { local pid; pid=$(cat "$D/run/$1.pid"); kill -9 "$pid"; soon "$1 has ended" is_gone "$pid"; }
# get CA URL [curl's flags]: the body. The names of example.org lead to loopback.
get() { curl -sS --max-time 20 --connect-to ::127.0.0.1: --cacert "$@"; }
# strict CA ADDRESS [openssl's flags]: a handshake with the checks of Python 3.13.
strict() { openssl s_client -brief -x509_strict -verify_return_error -CAfile "$1" -connect "${@:2}" </dev/null >"$T/strict" 2>&1; }
# sign NAME DAYS [flags for the key]: NAME.pem and NAME.key for *.example.org, by the operator's CA.
sign() {
  openssl req -new -nodes -subj "/CN=$1" -keyout "$T/$1.key" "${@:3}" 2>/dev/null |
    openssl x509 -req -days "$2" -CA "$T/root.pem" -CAkey "$T/root.key" -out "$T/$1.pem" 2>/dev/null \
      -extfile <(echo 'subjectAltName=DNS:*.example.org')
}
# serves NAME ADDRESS: the operator's certificate of this name answers there.
serves() { strict "$T/root.pem" "$2" -servername api.example.org && grep -q "CN *= *$1" "$T/strict"; }
# api METHOD PATH [BODY]
api() { get "$D/ca.pem" "https://$AT$2" -X "$1" -H "x-auth-token: $TOKEN" -H 'content-type: application/json' \
  -H 'openstack-api-version: compute 2.74' ${3:+-d "$3"}; }
is_active() { api GET "/compute/v2.1/servers/$1" | grep -q '"status": *"ACTIVE"'; }
# boot HOST: a server that only the agent of that host can make active.
boot() {
  local server='"name": "one", "flavorRef": "1", "imageRef": "'$IMAGE'", "networks": "none", "host": "'$1'"'
  SERVER=$(api POST /compute/v2.1/servers "{\"server\": {$server}}" | json 'd["server"]["id"]')
  soon "the agent of $1 starts a server" is_active "$SERVER"
}
console_url() {
  api POST "/compute/v2.1/servers/$SERVER/remote-consoles" '{"remote_console": {"protocol": "vnc", "type": "novnc"}}' |
    json 'd["remote_console"]["url"]'
}
has_console() { URL=$(console_url) && [[ $URL = $1* ]]; }
# The first agent, with consoles.
start_agent() {
  end agent
  "$LOLIGO" agent --dir "$D/agent" --cloud "http://$AT/compute" --host "$HOST" --fake --screens 127.0.0.1:0 --novnc "$T/novnc" \
    --ceph-conf "$D/cloud/ceph.conf" --pid-file "$D/run/agent.pid" --log-file "$D/log/agent.log" "$@"
}
mkdir "$T/novnc"
echo page >"$T/novnc/vnc_auto.html"

say "a plain cloud switches; one agent runs, and one is down"
up --osds 1 --osd-size 256M --cloud --fake-hypervisor --hosts 2
AT=$(json 'd["listen"]' <"$D/cloud.json") HOST=$(json 'd["host"]' <"$D/cloud.json")
PORT=${AT#*:}
expect_fail 1 "loligo tls enable" up --cloud --tls
start_agent
end agent.2
cp "$D/openrc" "$T/plain.rc"
expect_fail 1 "is no DNS name" tls enable --name 'a b'
tls enable --allow-plain --name cloud.example.org | grep -q "^mode: optional"
get "$D/ca.pem" "http://$AT/identity/v3" | grep -q "\"http://$AT/"
tls enable | grep -q "^mode: required"
same "$(curl -sS -o "$T/body" -w '%{http_code}' "http://$AT/identity/v3")" 400
grep -q "Use https://" "$T/body"
expect_fail 1 "requires TLS" "$LOLIGO" tls --openrc "$T/plain.rc" status
cmp "$D/ca.pem" "$D/cloud/ca.pem"
strict "$D/ca.pem" "$AT" -verify_ip 127.0.0.1
strict "$D/ca.pem" "$AT" -verify_hostname cloud.example.org -tls1_2
! grep -rqs "PRIVATE KEY" "$D/cloud" "$D/log" || die "a key lies open"

say "stock's client, and both agents"
head -c 3M /dev/urandom >"$T/disk"
# shellcheck source=/dev/null
IMAGE=$(. "$D/openrc"; openstack image create --file "$T/disk" -f value -c id disk)
TOKEN=$(OS_CLIENT_CONFIG_FILE=$D/clouds.yaml openstack --os-cloud loligo token issue -f value -c id)
api GET "/image/v2/images/$IMAGE/file" | cmp - "$T/disk"
same "$(api GET /identity/v3/auth/catalog | grep -o '"https\?://[^/]*' | sort -u)" "\"https://$AT" "URLs of the catalog"
api PUT /compute/tls '{"mode": "off"}' | grep -q "cannot be turned off"
up
boot "$HOST-2"
boot "$HOST"

say "consoles"
soon "consoles have TLS" has_console https://127.0.0.1:
CONSOLE=$(cut -d/ -f3 <<<"$URL")
same "$(get "$D/console-ca.pem" "$URL")" page
strict "$D/console-ca.pem" "$CONSOLE" -verify_ip 127.0.0.1
! strict "$D/ca.pem" "$CONSOLE" || die "a host has a certificate that clients of the API trust"
curl -sS "http://$CONSOLE/vnc_auto.html" | grep -q "Use https://"

say "the operator's certificate is renewed without a restart, and a bad one is refused"
EC=(-newkey ec -pkeyopt ec_paramgen_curve:P-256)
openssl req -x509 -nodes -subj /CN=root "${EC[@]}" -keyout "$T/root.key" -out "$T/root.pem" -addext keyUsage=critical,keyCertSign 2>/dev/null
sign first 30 -newkey rsa:2048
sign second 30 "${EC[@]}"
LD_PRELOAD=$(dpkg -L libfaketime | grep 'libfaketime\.so\.1$') FAKETIME=-2d sign expired 1 "${EC[@]}"
tls certificate --cert "$T/first.pem" --key <(openssl rsa -traditional -in "$T/first.key" 2>/dev/null) | grep -q "example.org; until 2"
expect_fail 1 "does not belong" tls certificate --cert "$T/second.pem" --key "$T/first.key"
expect_fail 1 "expired on" tls certificate --cert "$T/expired.pem" --key "$T/expired.key"
api PUT /compute/tls '{"certificate": {"chain": "none", "key": ""}}' | grep -q "no block BEGIN CERTIFICATE"
serves first "$AT"
{ printf '\xef\xbb\xbf'; cat "$T/root.pem" "$T/second.pem"; openssl ec -in "$T/second.key" 2>/dev/null; } | sed 's/$/\r/' >"$T/all.pem"
tls certificate --cert "$T/all.pem" >/dev/null
serves second "$AT"
get "$T/root.pem" "https://api.example.org:$PORT/identity/v3" | grep -q "\"https://api.example.org:$PORT/"
end cloud
up
serves second "$AT"
boot "$HOST"
tls certificate --remove >/dev/null
! serves second "$AT" || die "the removed certificate is served"

say "the same for consoles"
start_agent --console-cert "$T/all.pem"
soon "the console's URL has the certificate's name" has_console "https://$HOST.example.org:"
CONSOLE=127.0.0.1:$(cut -d/ -f3 <<<"$URL" | cut -d: -f2)
cat "$T"/expired.{pem,key} >"$T/all.pem"
soon "the agent tells why it refuses" grep -q "expired on" "$D/log/agent.log"
serves second "$CONSOLE"
cat "$T"/first.{pem,key} >"$T/all.pem"
soon "the agent takes the new certificate" serves first "$CONSOLE"
"$LOLIGO" down --dir "$D" >/dev/null

say "a new cloud of three members: each serves, also at the shared address"
D=$T/new
up --osds 1 --osd-size 256M --cloud --fake-hypervisor --members 3 --tls
tls status | grep -q "^mode: required"
grep -q "\.$(openssl x509 -in "$D/cloud/ca.pem" -outform der | sha256sum | cut -c-64)$" "$D/agent/secret"
for at in $(json '*[m["api"] for m in d["members"]], d["listen"]' <"$D/cloud.json"); do
  strict "$D/cloud/ca.pem" "$at" -verify_ip 127.0.0.1
  same "$(curl -sS -o /dev/null -w '%{http_code}' "http://$at/identity/v3")" 400
done
say ok
