#!/usr/bin/env bash
# The dry run of `loligo takeover` names each option in force that loligo's daemons will not have.
# loligo-only
# needs-stock-daemons
# limit-seconds: 600
CEPH_ROOT=''
# shellcheck source=tests/clients/takeover/support/lib.sh
. "$(dirname "$0")/support/lib.sh"

dry_run() {
  ours takeover start --dry-run --state "$T/state" --osd h1:/srv/a --osd h2:/srv/a --osd h3:/srv/a >"$T/said" 2>&1
}
names() { grep -q "$1" "$T/said" || die "the dry run does not say '$1': $(cat "$T/said")"; }
omits() { ! grep "$1" "$T/said" || die "the dry run names $1, which comes along"; }
is_in_force() { [ "$(ceph tell "$1" config get "$2" | json "d['$2']")" = "$3" ]; }

cluster_up
await_clean_pgs

say "options that come along, and options that do not"
ceph config set osd osd_max_backfills 3
ceph config set osd/host:h1 osd_scrub_begin_hour 22
ceph config set osd.1 osd_max_scrubs 2
ceph config set mgr mon_target_pg_per_osd 150
ceph tell osd.0 config set osd_heartbeat_grace 33 >/dev/null
on h2 sh -c 'printf "[mon]\nmon_max_pg_per_osd = 400\n" >>/etc/ceph/ceph.conf'
# h1 has Proxmox's layout.
on h1 sh -c 'mkdir /etc/pve && mv /etc/ceph/ceph.conf /etc/pve && ln -s /etc/pve/ceph.conf /etc/ceph'
wait_until $((60 * PATIENCE)) "the OSD does not get its option" is_in_force osd.1 osd_max_scrubs 2
wait_until $((60 * PATIENCE)) "the manager does not get its option" is_in_force mgr.h3 mon_target_pg_per_osd 150

dry_run || die "the dry run fails: $(cat "$T/said")"
cat "$T/said"
names 'osd_max_scrubs: It is 2 in osd.1, and will be 1'
names 'mon_target_pg_per_osd: It is 150 in mgr.h3, and will be 100'
names 'osd_heartbeat_grace: It is 33 in osd.0, and will be 20. It was set in the running daemon'
names 'mon_max_pg_per_osd: It is 250 in mon.h2, and will be 400'
names 'osd_scrub_auto_repair from false to true'
names 'loligo ignores them: .*paxos_propose_interval'
names 'managers: They stop for good, and with them the modules .*telemetry'
names "host h1: Its ceph.conf is Proxmox's"
omits "host h2: Its ceph.conf is Proxmox's"
for option in osd_max_backfills osd_scrub_begin_hour osd_memory_target mon_host keyring 'could not be compared'; do
  omits "$option"
done

say "a monitor that lets clients in without a key"
on h3 sh -c 'printf "[mon]\nauth_service_required = cephx, none\n" >>/etc/ceph/ceph.conf'
on h3 systemctl restart ceph-mon@h3.service
wait_until $((60 * PATIENCE)) "the monitors have no quorum" has_quorum
! dry_run || die "the dry run passes"
names 'refused: option auth_service_required: It is cephx, none in mon.h3'
