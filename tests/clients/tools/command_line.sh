#!/usr/bin/env bash
# Our commands find a real cluster by --dir, by the variable, and by the released flags, and each prints JSON.
# loligo-only
# limit-seconds: 180
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/steward/lib.sh
. "$(dirname "$0")/../steward/lib.sh"

own_cluster --osds 1 --osd-size 1G --cloud --fake-hypervisor --empty --s3 --steward
unset CEPH_CONF
cd "$T"
loligo() { "$LOLIGO" "$@"; }
# holds EXPRESSION WORD...: with --json, the command prints one document `d`, of which the Python is true.
holds() {
  loligo "${@:2}" --json >document || die "${*:2} has failed"
  same "$(json "bool($1)" <document)" True "${*:2} prints $(cat document)"
}

say "the file env points loligo and the stock command lines at the cluster"
IQN=iqn.2025-01.com.example:disk
echo hunter2-hunter2 >secret
(
  # shellcheck source=/dev/null
  . "$OWN/env"
  same "$LOLIGO_DIR ${OS_USERNAME:-}" "$OWN admin"
  for pool in iscsi disks; do loligo ceph osd pool create $pool 1 2>/dev/null; done
  loligo rbd create --size 4M disks/one
  loligo iscsi export add $IQN disks/one
  holds 'len(d["secret"]) >= 12 and d["mutual_secret"] is None' iscsi login add $IQN user
  loligo backup store add nas --url "$T/nas" --key-file nas.key 2>/dev/null
  loligo schedule add nightly backup rbd:disks/one --when daily --store nas
  loligo notify add ops --mail ops@example.org --smtp smtps://127.0.0.1:1 --user ops --password-file secret
)

reports() {
  holds '{"mon.a", "osd.0", "cloud"} <= {x["name"] for x in d["daemons"] if x["pid"]}' status "$@"
  holds 'd["storage"]["lagging"] == d["cloud"]["lagging"] == []' finalize --dry-run "$@"
  holds '"nas" in [x["name"] for x in d]' backup store list "$@"
  holds '"nightly" in d["schedules"]' schedule list "$@"
  holds 'd[0]["mail"] == ["ops@example.org"]' notify list "$@"
  holds 'd[0]["image"] == "disks/one"' iscsi export list "$@"
  holds 'd["buckets"] == 0' s3 check "$@"
  holds 'd["mode"] == "off"' tls status "$@"
  holds 'd["uncommitted"] == 0' import status "$@"
  holds 'd["has_majority"] and d["members"][0]["role"] == "leader"' cloud member list "$@"
}

say "--dir, which wins over both variables"
LOLIGO_DIR=/nowhere CEPH_CONF=/nowhere reports --dir "$OWN"
say "the variable alone"
LOLIGO_DIR=$OWN reports

say "the released flags and spellings, which win over the variable"
export LOLIGO_DIR=/nowhere
holds 'd[0]["logins"][0]["user"] == "user"' iscsi export ls --conf "$OWN/ceph.conf"
holds 'd["mode"] == "off"' tls --openrc "$OWN/openrc" status
holds 'd["has_majority"]' cloud member list --dir "$OWN/cloud"
unset LOLIGO_DIR
CEPH_CONF=$OWN/ceph.conf holds '"nightly" in d["schedules"]' schedule ls
(cd "$OWN" && loligo tls status | grep -q 'mode: off') || die "./openrc is not taken"

say "no cluster, and two"
expect_fail 1 'by --dir DIR, or set LOLIGO_DIR' loligo status
expect_fail 1 "names $T, which has no ceph.conf" loligo schedule list --dir "$T"
expect_fail 1 'not both' loligo tls --dir "$OWN" status --openrc "$OWN/openrc"
expect_fail 2 'is a folder of .loligo up' loligo deploy status --dir "$OWN"
cp "$OWN/ceph.conf" other.conf
LOLIGO_DIR=$OWN CEPH_CONF=$T/other.conf expect_fail 1 'unset one of them' loligo schedule list

say "a hand-back that stops nothing does not pass for the way back"
expect_fail 1 'nothing can be handed back' loligo import hand-back --all --dir "$OWN"

say "a working folder of deploy, whose ceph.conf names no keyring"
mkdir working
grep -v keyring "$OWN/ceph.conf" >working/ceph.conf
cp "$OWN"/{ceph.client.admin.keyring,openrc} working
echo host1:host1 >working/ceph-deploy-hosts
holds '"nightly" in d["schedules"]' schedule list --dir working
holds 'd["mode"] == "off"' tls status --dir working
expect_fail 1 'loligo deploy finalize --dir' loligo finalize --dir working
expect_fail 1 'only a cluster of .loligo up' loligo down --dir working
expect_fail 1 'on a host with the role "cloud"' loligo cloud member list --dir working
mkdir bin
printf '#!/bin/sh\necho no route >&2; exit 255\n' >bin/ssh
chmod +x bin/ssh
! PATH=$T/bin:$PATH loligo status --dir working --json >document 2>/dev/null || die "a host is lost, and the status is good"
same "$(json '[x["host"] for x in d if "no route" in x["error"]]' <document)" "['a', 'host1']"

say "the advice fits the reason why ssh has failed"
while IFS='|' read -r reason advice; do
  printf '#!/bin/sh\necho "%s" >&2; exit 255\n' "$reason" >bin/ssh
  PATH=$T/bin:$PATH expect_fail 1 "next: .*$advice" loligo deploy disk list host1 --dir working
done <<END
ssh: connect to host host1 port 22: No route to host|host is up
root@host1: Permission denied (publickey).|ssh-copy-id host1
END

say "JSON of the commands that do work"
export LOLIGO_DIR=$OWN
holds 'd["is_ok"] and d["made"] == 1' backup create rbd:disks/one --store nas
holds 'd[0]["item"] == "rbd:disks/one"' backup ls --store nas
ID=$(json 'd[0]["id"]' <document)
holds 'd["is_ok"] and d["findings"] == []' backup verify --store nas
holds 'd["is_dry_run"] and d["restored"] == [{"kind": "rbd", "name": "disks/two"}]' backup restore "$ID" --to disks/two --dry-run
# An exported image is not restored in place.
loligo iscsi export rm $IQN
holds 'd == []' iscsi export list
holds 'd["is_ok"] and d["restored"][0]["name"] == "disks/one"' backup restore "$ID" --in-place
holds 'd["restored"][0]["former_id"]' backup undo-restore disks/one "$(json 'd["restored"][0]["former_id"]' <document)"
holds 'd["restored"][0]["kind"] == "volume" and d["restored"][0]["id"]' backup restore "$ID" --new
holds "d['openrc'] == '$OWN/openrc' and d['web_page'] and d['s3_endpoint'] and not d['restore']" up --dir "$OWN"
holds "d['forgotten'] == ['$ID']" backup rm "$ID" --store nas
holds 'd["is_ok"]' backup prune --store nas
holds 'd["is_ok"] and d["made"] == 1' schedule run nightly
holds 'd == []' backup check
holds 'd["records"] > 0' cloud backup records
holds 'd["records"] > 0 and d["fences_former_members"]' cloud restore records --dir restored
holds 'not any(x["is_error"] for x in d)' cloud backend check
HOST=$(json 'd["host"]' <"$OWN/cloud.json")
holds 'd["reserved"]["cpus"] == 1' cloud host reserve "$HOST" --cpus 1
holds 'd["servers"] == []' cloud host drain "$HOST"

say "lists hold no secrets"
for words in "backup store" notify; do
  # shellcheck disable=SC2086
  loligo $words list --json >listed
  ! grep -Ff <(cat secret nas.key) listed || die "$words list prints a secret"
done

loligo notify rm ops

say "a command that finds a problem prints its document, and fails"
holds 'd["stopped"] >= 5' down
! loligo status --json >document 2>/dev/null || die "the status of a stopped cluster is good"
same "$(json 'any(x["is_running"] for x in d["daemons"])' <document)" False
say ok
