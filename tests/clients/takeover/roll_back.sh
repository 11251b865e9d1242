#!/usr/bin/env bash
# `loligo takeover` refuses what cannot come, and returns to Ceph 20 from each stage with all that clients wrote.
# loligo-only
# needs-stock-daemons
# needs-ceph-20
# limit-seconds: 1200
CEPH_ROOT=$CEPH_20
# shellcheck source=tests/clients/takeover/support/data.sh
. "$(dirname "$0")/support/data.sh"

is_ceph_alone() {
  same "$(ceph osd ls | xargs)" "0 1 2" "the OSDs"
  same "$(ls -A "$STATE")" "" "the takeover's folder"
  expect_unchanged "$T/settings" settings
  expect_unchanged "$T/contents" contents show
  await_clean_pgs
}

say "a cluster with images, objects and a file system"
cluster_up
file_system_up fs
fill_cluster
settings >"$T/settings"

say "all that stands in the way is named at once"
ceph osd pool create gateway 1
ceph osd pool application enable gateway rgw
stock rbd create --size 1M --image-feature exclusive-lock,journaling vms/journaled
stock rbd group snap create vms/pair@both
stock rbd mirror pool enable base image
ceph tell mon.h2 config set mon_allow_pool_delete false
await_clean_pgs
if takeover start --osd h1:/srv/a --osd h2:/srv/a >"$T/refusals"; then die "the start was not refused"; fi
for text in "gateway: It belongs to the RADOS gateway" "vms/journaled: It has a journal" "base: It is mirrored" \
  "vms/coded: It has snapshots of a group" "pool vms: Its rule replicated_rule finds 2 of the 3" mon_allow_pool_delete; do
  grep -q "^refused: .*$text" "$T/refusals" || die "'$text' is not among: $(cat "$T/refusals")"
done

ceph tell mon.h2 config set mon_allow_pool_delete true
ceph osd pool rm gateway gateway --yes-i-really-really-mean-it
stock rbd rm --no-progress vms/journaled
stock rbd group snap rm vms/pair@both
stock rbd mirror pool disable base
contents show >"$T/contents"
is_ceph_alone

say "back from a switch that was killed while it prepared images"
takeover start "${NEW_OSDS[@]}"
expect_fail 1 "has begun in .*$STATE" "$LOLIGO" takeover --state "$T/other" start "${NEW_OSDS[@]}"
"$LOLIGO" takeover --state "$STATE" switch &
switch_pid=$!
has_an_image() { [ -n "$(ours rbd trash ls --all vms)" ]; }
wait_until $((120 * PATIENCE)) "no image is prepared" has_an_image
expect_fail 1 "another .loligo takeover. is at work" takeover roll-back
kill -9 $switch_pid
wait $switch_pid || :
same "$(status_of clients_may_run)" False
killed_again_and_again roll-back
is_ceph_alone

say "back from a whole switch, after clients have worked"
stock rbd create --size 1M vms/doomed
takeover start "${NEW_OSDS[@]}"
takeover switch --parents-later

# A client opens a clone before the copy has ended. This is the journal of a switch that was killed then.
guest_fio vms/guest --verify_backlog=16 --time_based --runtime=1d --rate_iops=2 --output="$T/fio.json" &
fio_pid=$!
wait_until $((60 * PATIENCE)) "fio does not open the clone" is_open vms/guest
json 'json.dumps({**d, "progress": {**d["progress"], "begun": "copy_images", "left": ["copy_images", *d["progress"]["left"]]}})' \
  <"$STATE/journal.json" >"$T/journal.json"
cp "$T/journal.json" "$STATE"
takeover switch
expect_fail 1 "image vms/guest: .* opened it before its parent was copied" takeover commit
kill -INT $fio_pid
wait $fio_pid || :
expect_fail 1 "nothing stands in the way" takeover commit

clients_start
fio_once vms/guest 2
contents change 1
stock rbd trash mv vms/doomed
stock rbd flatten --no-progress vms/grandchild
stock rbd resize --no-progress --size 9M vms/coded
expect_fail 1 "image vms/disk: It is open" takeover roll-back
same "$(status_of next_command)" commit
clients_stop

# Until the end of their migrations, images have that feature, and the trash is in plain view.
lasting() { contents show | grep '^\(image\|object\|file\|pool\|group\)' | grep -v 'takeover-trash\|orphan parent\|^image [^ @]* [0-9]'; }
lasting >"$T/lasting"
killed_again_and_again roll-back
expect_unchanged "$T/lasting" lasting
same "$(ours rbd info vms/grandchild --format json | json '"parent" in d')" False "the flattened clone has a parent"
fio_once vms/guest 2 --verify_only
grep '^trash' "$T/contents" >"$T/trash"
contents show >"$T/contents"
expect_unchanged "$T/trash" grep -P '^trash(?! vms/doomed)' "$T/contents"
grep -q '^trash vms/doomed' "$T/contents" || die "an image has left the trash"
is_ceph_alone
say ok
