# shellcheck shell=bash
# `loligo takeover` replaces the daemons of the Ceph in CEPH_ROOT. It fails and is killed while no monitor runs.
# shellcheck source=tests/clients/takeover/support/state.sh
. "$(dirname "${BASH_SOURCE[0]}")/state.sh"

NEW_OSDS=(--osd h1:/srv/a --osd h2:/srv/a --osd "h3:/srv/a,class=fast")
takeover() { "$LOLIGO" takeover "$@" --state "$D/state"; }
# killed_at WORDS: a commit is killed as soon as it has printed them.
killed_at() {
  local pid
  : >"$D/commit.log"
  "$LOLIGO" takeover commit --yes-i-really-mean-it --state "$D/state" >"$D/commit.log" 2>&1 &
  pid=$!
  timeout $((300 * PATIENCE)) tail -n +1 -s 0.05 --pid $pid -f "$D/commit.log" | { grep -q "$1" && kill -9 $pid; } ||
    die "the commit has not come to '$1': $(cat "$D/commit.log")"
  wait $pid || :
}
monitors_run() { ceph mon versions | json '*("loligo" if "loligo" in v else "ceph" for v in d)'; }
# Ceph's daemons are the only processes in its root.
stock_processes() { on "$1" sh -c 'ls -l /proc/[0-9]*/root 2>/dev/null' | grep -c /opt/ceph || :; }
osd_places() { ceph osd tree -f json | json '*sorted((n["name"], n["children"]) for n in d["nodes"] if n["type"] == "host")'; }

has_orchestrator() { ceph mgr dump | json '"cephadm" in d["modules"]'; }

say "a cluster with settings and a client"
cluster_up
file_system_up fs
fill_state
# The manager lacks the module, but the monitors list it as enabled.
ceph mgr module enable cephadm --force
state=$(show_state)
await_clean_pgs

say "what cannot be done is refused"
on h1 touch /srv/b/file
expect_fail 1 "h1:/srv/b.*is not empty" takeover start --dry-run "${NEW_OSDS[@]}" --osd h1:/srv/b
mv "$HOST_PIDS/h2" "$D/h2.pid"
expect_fail 1 "host h2.*No route to host" takeover start --dry-run "${NEW_OSDS[@]}"
mv "$D/h2.pid" "$HOST_PIDS/h2"
takeover start --dry-run "${NEW_OSDS[@]}" 2>&1 | grep -q an_option_of_nobody || die "the unknown option is not named"
on h1 test ! -e /usr/bin/loligo || die "a dry run has changed a host"

say "a roll-back leaves the disks blank"
places=$(osd_places)
takeover start "${NEW_OSDS[@]}"
same "$(has_orchestrator)" False
takeover roll-back
same "$(has_orchestrator)" True
same "$(osd_places)" "$places"
same "$(on h1 find /srv/a /etc/systemd/system/ -path '/srv/a/*' -o -name 'ceph-osd@[3-9]*')" ""

say "both kinds of OSDs come back after a boot, each in its place"
takeover start "${NEW_OSDS[@]}"
places=$(osd_places)
last_boot=$(ceph osd dump -f json | json 'd["epoch"]')
power_off h3
power_on h3
have_booted() { [ "$(ceph osd dump -f json | json "sum(o['up'] and o['up_from'] > $last_boot for o in d['osds'])")" -ge 2 ]; }
wait_until $((240 * PATIENCE)) "the OSDs of h3 do not boot" have_booted
same "$(osd_places)" "$places"
# A monitor of Ceph admits no new client in its first seconds. The status is the old manager's until a new one answers.
have_answered() { ceph tell mon.h3 version >/dev/null && ceph pg stat | grep -qE '^([0-9]+) pgs: \1 active\+clean;'; }
wait_until $((240 * PATIENCE)) "h3's monitor or the manager does not answer" have_answered
await_clean_pgs
takeover switch
client_start fs.data

say "a conversion that fails starts Ceph's monitors again"
on h2 sh -c 'mkdir -p /var/lib/ceph/mon; touch /var/lib/ceph/mon/converted-h2'
expect_fail 1 "Ceph's run again" takeover commit --yes-i-really-mean-it
on h2 rm /var/lib/ceph/mon/converted-h2
client_goes_on
same "$(monitors_run)" ceph

say "after a kill they can be started by hand, and what they commit then is kept"
wait_until $((60 * PATIENCE)) "the monitors have no quorum" has_quorum
killed_at "Converting"
for host in "${HOSTS[@]}"; do on "$host" flock /run/loligo-deploy.lock true; done
for host in "${HOSTS[@]}"; do on "$host" systemctl start "$(unit_of mon "$host")"; done
ceph config-key set late 'after the kill'

say "a kill and a boot after the point of no return"
killed_at "Starting loligo's monitors"
power_off h3
power_on h3
takeover commit --yes-i-really-mean-it
client_stop

say "the cluster is loligo"
same "$(monitors_run)" loligo
same "$(show_state)" "$state"
same "$(ceph config-key get late)" 'after the kill'
same "$(ceph osd crush class ls-osd fast | wc -l)" 1
places=$(osd_places)

say "a boot starts only loligo's daemons, by the package's units"
for host in "${HOSTS[@]}"; do
  same "$(stock_processes "$host")" 0 "Ceph's processes on $host"
  power_off "$host"
done
for host in "${HOSTS[@]}"; do
  power_on "$host"
  same "$(stock_processes "$host")" 0 "Ceph's processes on $host"
  same "$(on "$host" grep -rl 'loligo takeover' /etc/systemd/system)" "" "units of the takeover"
done
wait_until $((120 * PATIENCE)) "the monitors have no quorum" has_quorum
echo after | ours rados -p fs.data put after -
same "$(osd_places)" "$places"

say "loligo deploy manages the cluster"
mkdir "$D/deploy"
cd "$D/deploy"
env -u CEPH_CONF "$LOLIGO" deploy config pull h1
env -u CEPH_CONF "$LOLIGO" deploy gatherkeys h1 h2 h3
env -u CEPH_CONF "$LOLIGO" deploy config push h1 h2 h3
same "$(env -u CEPH_CONF "$LOLIGO" deploy status | grep -o "mon[.]h[123]" | sort -u | wc -l)" 3 "monitors in the status"
env -u CEPH_CONF "$LOLIGO" deploy osd create h2:/srv/b
wait_until $((60 * PATIENCE)) "the new OSD is not up" osds_are_up 4
cd /
say ok
