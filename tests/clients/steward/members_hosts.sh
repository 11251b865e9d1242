#!/usr/bin/env bash
# The API of backups across hosts, which are network namespaces: two stewards, and a cloud with TLS. The leading
# steward's host falls silent, and the other one serves.
# loligo-only
# needs-debian: curl
# limit-seconds: 300
[ -n "${HAS_NETWORK:-}" ] || HAS_NETWORK=1 exec unshare --net --pid --kill-child --mount-proc bash "$0"
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"

NET=192.0.2
# Sockets lie below this folder, so its path must be short.
D=$(mktemp -d /tmp/hosts.XXXXXX)
trap 'status=$?; [ $status = 0 ] || { tail -n 20 "$D"/*.log; echo "FAILED: $0 (exit $status)"; }
  "$LOLIGO" down --dir "$D/c" >/dev/null 2>&1; rm -rf "$T" "$D"' EXIT
export CEPH_CONF=$D/ceph.conf no_proxy='*'

say "this host has the monitor, an OSD and the cloud"
mkdir -p /run/netns && mount -t tmpfs none /run/netns
ip link set lo up
ip link add wire type bridge && ip address add $NET.1/24 dev wire && ip link set wire up
FSID=$(cat /proc/sys/kernel/random/uuid)
cat >"$CEPH_CONF" <<END
[global]
fsid = $FSID
mon host = $NET.1
keyring = $D/keyring
run dir = $D
log file = $D/\$name.log
osd pool default size = 1
[mon]
mon data = $D/mon
keyring = $D/mon/keyring
[osd]
osd data = $D/osd
keyring = $D/osd/keyring
END
ceph-authtool --create-keyring "$D/keyring" --gen-key -n mon. --cap mon 'allow *' >/dev/null
ceph-authtool "$D/keyring" --gen-key -n client.admin --cap mon 'allow *' --cap osd 'allow *' --cap mgr 'allow *' >/dev/null
monmaptool --create --fsid "$FSID" --addv a "[v2:$NET.1:3300,v1:$NET.1:6789]" "$T/map" >/dev/null
mkdir "$D/mon" "$D/osd"
"$LOLIGO" mon -i a --mkfs --monmap "$T/map" --keyring "$D/keyring"
"$LOLIGO" mon -i a -f &

UUID=$(cat /proc/sys/kernel/random/uuid)
ceph-authtool --create-keyring "$D/osd/keyring" --gen-key -n osd.0 >/dev/null
printf '{"cephx_secret": "%s"}' "$(ceph-authtool -p -n osd.0 "$D/osd/keyring")" >"$T/secret"
same "$("$LOLIGO" ceph osd new "$UUID" -i "$T/secret")" 0 "the OSD's id"
"$LOLIGO" osd -i 0 --mkfs --osd-uuid "$UUID" --bluestore-block-size 4G
"$LOLIGO" osd -i 0 -f &
has_osd() { [ "$("$LOLIGO" ceph osd stat -f json | json 'd["num_up_osds"]')" = 1 ]; }
wait_until $((60 * PATIENCE)) "the OSD is not up" has_osd

"$LOLIGO" up --dir "$D/c" --cloud --fake-hypervisor --empty --ceph-conf "$CEPH_CONF" --tls --listen $NET.1:5000 >/dev/null
"$LOLIGO" cloud records-key --dir "$D/c" >"$T/records-key"
"$LOLIGO" steward join-cloud --openrc "$D/c/openrc" --records-key-file "$T/records-key"
"$LOLIGO" backup store add shared --url "$T/store" --key-file "$T/key" 2>/dev/null

# shellcheck source=/dev/null
. "$D/c/openrc"
TOKEN=
call() { curl -sS --cacert "$OS_CACERT" -H "x-auth-token: $TOKEN" -H 'content-type: application/json' "https://$NET.1:5000$1" "${@:2}"; }
status_of() { call "$@" -o /dev/null -w '%{http_code}'; }
printf '{"auth": {"identity": {"methods": ["password"], "password": {"user": {"name": "admin", "domain": {"id": "default"},
  "password": "%s"}}}, "scope": {"project": {"name": "admin", "domain": {"id": "default"}}}}}' "$OS_PASSWORD" >"$T/login"
TOKEN=$(call /identity/v3/auth/tokens -d @"$T/login" -o /dev/null -w '%header{x-subject-token}')
same "$(status_of /backup/v1/backups)" 501 "the status before any steward has led"

VOLUME=$(call /volume/v3/volumes -d '{"volume": {"size": 1, "name": "data"}}' | json 'd["volume"]["id"]')
is_available() { call "/volume/v3/volumes/$VOLUME" | grep -q '"available"'; }
wait_until $((60 * PATIENCE)) "the volume is not available" is_available
qemu-io -f raw "rbd:volumes/volume-$VOLUME" -c 'write -P 1 5M 64k' >/dev/null
"$LOLIGO" backup create "volume:$VOLUME" >/dev/null
BACKUP=$(ls "$T/store/snapshots")

# start_steward NUMBER: on a host with that number in its address.
start_steward() {
  ip netns add "h$1"
  ip link add "h$1" type veth peer name eth0 netns "h$1" && ip link set "h$1" master wire up
  ip -n "h$1" address add "$NET.$1/24" dev eth0 && ip -n "h$1" link set eth0 up
  ip netns exec "h$1" "$LOLIGO" steward run --id "h$1" --dir "$T/h$1" --interval 1s --log-file "$D/h$1.log" &
}
is_listed() { [ "$(status_of "/backup/v1/backups/$BACKUP")" = 200 ]; }
registered() { call '/identity/v3/services?type=loligo-steward' | json '*[s["address"] for s in d["services"]]'; }

say "a steward on another host serves, and only by TLS"
start_steward 11
wait_until $((60 * PATIENCE)) "the backup is not listed" is_listed
start_steward 12
same "$(registered)" $NET.11:7300 "the steward's address"
same "$(curl -s -o /dev/null -w '%{http_code}' "http://$NET.11:7300/backup/v1/backups")" 400 "plain HTTP"
same "$(curl -sk -o /dev/null -w '%{http_code}' "https://$NET.11:7300/backup/v1/backups")" 401 "no token"
! call /identity/v3/auth/catalog | grep -q steward || die "clients' catalogs name the steward"

say "its host falls silent"
ip link set h11 nomaster
wait_until $((120 * PATIENCE)) "the other steward does not serve" is_listed
same "$(registered)" $NET.12:7300 "the steward's address"

qemu-io -f raw "rbd:volumes/volume-$VOLUME" -c 'write -P 2 5M 64k' >/dev/null
RESTORE=$(call /backup/v1/restores -d "{\"backup_id\": \"$BACKUP\", \"mode\": \"in_place\"}" | json 'd["restore"]["id"]')
is_done() { call "/backup/v1/restores/$RESTORE" | grep -q '"status":"done"'; }
wait_until $((120 * PATIENCE)) "the restore is not done" is_done
qemu-io -f raw -r "rbd:volumes/volume-$VOLUME" -c 'read -P 1 5M 64k' >/dev/null
say ok
