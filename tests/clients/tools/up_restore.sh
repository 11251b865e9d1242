#!/usr/bin/env bash
# `loligo up --restore-from` refuses before it makes anything, goes on after kills, and restores several hosts and
# a second backend. Then the administrator's password is reset.
# loligo-only
# needs-openstack
# needs-s3-client
# needs-debian: ceph-fuse
# limit-seconds: 600
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/steward/lib.sh
. "$(dirname "$0")/../steward/lib.sh"

unset LOLIGO_NO_STEWARD
DATA=$HERE/../tools/drill_data.py
cd "$T"
SMALL=(--osds 1 --osd-size 4G --fake-hypervisor)
own_cluster "${SMALL[@]}" --cloud --hosts 2 --s3 --fs
RESTORE=("$LOLIGO" up --dir "$OWN" "${SMALL[@]}" --restore-from "$T/store" --key-file key)
# shellcheck source=/dev/null
cloud() { (. "$OWN/openrc" && openstack "$@"); }
servers() { cloud server list --long -f value -c ID -c Status -c Host -c Networks; }
newest_records() { "$LOLIGO" backup list --json | jq -r 'map(select(.name == "whole cloud"))[-1].id'; }

say "a cloud of two hosts, with a second backend"
"$LOLIGO" ceph osd pool create fast 8 2>/dev/null && "$LOLIGO" rbd pool init fast
"$LOLIGO" ceph auth get-or-create client.fast mon 'profile rbd' osd 'profile rbd pool=fast' >fast.keyring
"$LOLIGO" cloud backend add fast --pool fast --user fast --keyring fast.keyring --dir "$OWN" >/dev/null 2>&1
head -c 1M /dev/urandom >image
cloud image create --disk-format raw --file image small >/dev/null
cloud volume type create --property volume_backend_name=fast fast >/dev/null
cloud volume create --type fast --size 1 quick >/dev/null
cloud server create --image small --flavor m1.tiny --network private --min 2 --max 2 --wait web >/dev/null
are_active() { [ "$(servers | grep -c ACTIVE)" = 2 ]; }
wait_until $((20 * PATIENCE)) "two servers run" are_active
SERVERS=$(servers)
"$DATA" fill "$OWN" && "$DATA" show "$OWN" >before
"$LOLIGO" backup store add here --url "$T/store" --key-file key 2>/dev/null
"$LOLIGO" schedule add often backup cloud --store here --when "every 1m"
"$LOLIGO" backup create cloud
OLDER=$(newest_records)
"$LOLIGO" schedule remove often
cloud network create later >/dev/null
"$LOLIGO" backup create cloud
NEWER=$(newest_records)

say "refusals make nothing"
echo wrong >other
expect_fail 1 'has a cluster, which a restore never replaces' "${RESTORE[@]}"
expect_fail 1 'key does not open' "$LOLIGO" up --dir new --restore-from "$T/store" --key-file other
expect_fail 1 'has no repository' "$LOLIGO" up --dir new --restore-from "$T/nothing" --key-file key
expect_fail 1 'has no backup "00000000"' "$LOLIGO" up --dir new --restore-from "$T/store" --key-file key --backup 00000000
PUBLIC=$(jq -r .public "$OWN/cloud.json")
expect_fail 1 'already has a route into' unshare --net sh -ec "ip link add taken type bridge; ip link set taken up
  ip address add $PUBLIC dev taken; exec '$LOLIGO' up --dir new --restore-from '$T/store' --key-file key"
[ ! -e new ] || die "a refused restore has made its folder"

"$LOLIGO" down --dir "$OWN" >/dev/null
find "$OWN" -mindepth 1 -delete

# kill_when CONDITION...: begins the restore of the older backup, and kills it as soon as that holds.
kill_when() {
  "${RESTORE[@]}" --backup "$OLDER" >said 2>&1 &
  until "$@"; do
    kill -0 $! || die "the restore has ended early: $(cat said)"
    sleep 0.01
  done
  kill -9 $!
  wait $! || :
}

say "kills while the storage is made, and amid the data"
kill_when test -e "$OWN/osd/ceph-0/keyring"
expect_fail 1 'is not finished' "$LOLIGO" up --dir "$OWN"
kill_when grep -qs '_disk is restored' said
same "$(jq -r .stage "$OWN/restore.json")" data "the stage after the kill"
expect_fail 1 "has the cloud of the backup ${OLDER:0:8}" "${RESTORE[@]}" --backup "$NEWER"

say "the repeat goes on with the backup that it has begun with"
"${RESTORE[@]}" --json >document
same "$(jq -c '.restore | [.backup, .records_and_pools_agree, .not_restored]' document)" "[\"$OLDER\",true,[]]" "the restore"
same "$(servers)" "$SERVERS" "the servers"
same "$(cloud network list -f value -c Name | sort | xargs)" "private public" "the networks"
same "$(cloud compute service list --service nova-compute -f value -c State | xargs)" "up up" "the hosts"
same "$(jq -r .public "$OWN/cloud.json")" "$PUBLIC" "the external network"
"$LOLIGO" cloud backend check --dir "$OWN"
"$DATA" show "$OWN" | diff before -
"$LOLIGO" steward resume
has_backup() { "$DATA" has-backup "$OWN" often 2>/dev/null; }
wait_until $((130 * PATIENCE)) "the schedule runs by itself" has_backup
"$LOLIGO" schedule remove often
"${RESTORE[@]}" 2>&1 >/dev/null | grep 'restored already'

say "a lost password"
cp "$OWN/openrc" former
"$LOLIGO" down --dir "$OWN" >/dev/null
"$LOLIGO" cloud reset-password --dir "$OWN"
"$LOLIGO" up --dir "$OWN" >/dev/null
same "$(servers)" "$SERVERS" "the servers, by the new password"
expect_fail 1 401 bash -c '. ./former; openstack token issue'
say ok
