#!/usr/bin/env bash
# `openstack loadbalancer` makes, changes and removes a site, as docs/cloud/load-balancers.md does.
# loligo-only
# needs-octavia
# limit-seconds: 600
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../../lib.sh"
# shellcheck source=tests/clients/cloud/api/lib.sh
. "$HERE/../api/lib.sh"

fake_cloud_up <<<$'[identity]\npassword_hash_rounds = 4'
# shellcheck source=/dev/null
. "$D/openrc"
lb() { openstack loadbalancer "$@"; }
# shows WANTED ARGUMENTS...
shows() {
  local seen
  seen=$(lb "${@:2}" -f value | xargs)
  [ "$seen" = "$1" ] || die "${*:2}: $seen, not $1"
}

say "a site"
openstack network create app >/dev/null
openstack subnet create --network app --subnet-range 10.1.0.0/24 app >/dev/null
openstack router create --external-gateway public app >/dev/null
openstack router add subnet app app
{
  lb create --name web --vip-subnet-id app --tag site --wait
  lb listener create --name web --protocol HTTP --protocol-port 80 --allowed-cidr 10.0.0.0/8 --wait web
  lb pool create --name web --listener web --protocol HTTP --lb-algorithm ROUND_ROBIN --wait
  lb healthmonitor create --name web --type HTTP --delay 5 --timeout 3 --max-retries 2 --wait web
  lb member create --name one --address 10.1.0.11 --protocol-port 8080 --weight 3 --wait web
  lb l7policy create --name old --action REDIRECT_PREFIX --redirect-prefix https://example.org --wait web
  # With --wait, Debian 12's client mixes up the rule's id and the policy's.
  lb l7rule create --type HOST_NAME --compare-type EQUAL_TO --value old.example.org old
  lb set --description site --wait web
  openstack floating ip create --port "$(lb show -f value -c vip_port_id web)" public
} >/dev/null
shows "web ACTIVE ONLINE" list --tags site -c name -c provisioning_status -c operating_status
shows 0 stats show web -c total_connections
lb status show web | jq -e '.loadbalancer.listeners[0].pools[0].members[0].name == "one"' >/dev/null

say "changes"
lb member set --weight 0 --wait web one
shows "DRAINING 0" member list web -c operating_status -c weight
lb member unset --weight --wait web one
shows 1 member show web one -c weight
lb listener unset --allowed-cidrs --wait web
shows None listener show web -c allowed_cidrs
lb failover --wait web
lb quota set --pool 1 admin >/dev/null
lb pool create --loadbalancer web --protocol TCP --lb-algorithm SOURCE_IP 2>"$T/error" && die "the quota does not hold"
grep -q 'Quota has been met' "$T/error" || die "$(cat "$T/error")"

say "removal"
lb delete --cascade --wait web
shows "" list
say ok
