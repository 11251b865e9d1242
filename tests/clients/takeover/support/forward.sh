# shellcheck shell=bash
# The Ceph in CEPH_ROOT becomes loligo under its clients, while each command is killed at random points.
# shellcheck source=tests/clients/takeover/support/data.sh
. "$(dirname "${BASH_SOURCE[0]}")/data.sh"

say "a cluster with images, objects and a file system"
cluster_up
file_system_up fs
fill_cluster
stock rbd create --size 1M vms/doomed
settings >"$T/settings"

say "a dry run changes nothing"
takeover start --dry-run "${NEW_OSDS[@]}" >"$T/plan"
if [ "$LAYOUT" = cephadm ]; then
  grep -q "option mon_data_avail_crit: It is 1 in .*, and will be 5" "$T/plan" || die "a daemon's own option is not named: $(cat "$T/plan")"
else
  grep -q "h1:/srv/a, 4.0 GiB" "$T/plan" || die "the plan ignores the host's bluestore_block_size: $(cat "$T/plan")"
fi
[ ! -e "$STATE" ] || die "the dry run has made its folder"
expect_unchanged "$T/settings" settings

say "the start, while clients run"
clients_start
killed_again_and_again start "${NEW_OSDS[@]}"
expect_fail 1 "image vms/disk: It is open by client" takeover switch
expect_fail 1 "file system fs: It is mounted" takeover switch
expect_fail 1 "takeover switch. has not ended" takeover commit --yes-i-really-mean-it
contents change 1
clients_stop
contents show >"$T/contents"

say "the switch; clients run again as soon as it allows"
killed_again_and_again switch &
switch_pid=$!
has_switched() {
  takeover status --json | json 'd["clients_may_run"] and "switch_pools" not in d["steps_left"]' | grep -q True || ! kill -0 "$switch_pid"
}
wait_until $((600 * PATIENCE)) "the switch does not end" has_switched
fio_once vms/kid 1 --verify_only
fio_once vms/guest 2
clients_start
wait $switch_pid || die "the switch has failed"
switch_pid=''

say "what a client that was not stopped has written is not deleted"
echo late | ours rados -p objects.ceph put late -
expect_fail 1 "objects.ceph: A client has changed objects.*late" takeover commit --yes-i-really-mean-it
expect_fail 1 "repeat it with --yes-i-really-mean-it" takeover commit --discard-late-writes
same "$(status_of can_roll_back)" True

say "the commit, while clients run"
stock rbd trash mv vms/doomed
killed_again_and_again commit --yes-i-really-mean-it --discard-late-writes
expect_fail 1 "no way back" takeover roll-back
contents wait-for-churn "$D"
clients_stop

say "the cluster is loligo, and has all that it had"
same "$(status_of next_command)" None
same "$(ceph versions | json '*d["overall"]')" "$(ceph -v)"
same "$(ceph osd dump -f json | json 'd["require_osd_release"], len(d["osds"])')" "tentacle 3"
same "$(ceph balancer status -f json | json 'd["active"]')" True "the balancer, which Ceph runs by default"
expect_unchanged "$T/settings" settings
fio_once vms/guest 2 --verify_only

same "$(ours rbd trash ls vms | cut -d' ' -f2)" doomed "the trash"

# The clients have gone on writing to these three, and have moved one image to the trash.
without_busy() { grep -v '^\(image vms/disk\|image vms/guest\|file /busy\) bytes\| vms/doomed '; }
without_busy <"$T/contents" >"$T/quiet"
show_quiet() { contents show | without_busy; }
expect_unchanged "$T/quiet" show_quiet
# One small pool has the autoscaler in the mode warn.
ceph health mute POOL_TOO_FEW_PGS --sticky
wait_until $((120 * PATIENCE)) "the cluster is not healthy" healthy
say ok
