#!/usr/bin/env bash
# `rados put`, `append` and `import`, `rbd import-diff` and `rbd rm` are killed halfway, or lose their input. The old data
# or the new is whole. A pipe holds the command at a known place of its input.
# limit-seconds: 300
# loligo-only
# shellcheck source=tests/clients/mon/support/lib.sh
. "$(dirname "$0")/../mon/support/lib.sh"

soon() { wait_until $((60 * PATIENCE)) "$@"; }
holds() { our rados -p "$1" get "$2" - | cmp - "$3"; }
objects() { our rados -p "$1" ls | cut -f1 | sort | xargs; }
# feed FILE BYTES ARGUMENT...: starts a command that reads this much of the file, and then waits for more.
feed() {
  "$LOLIGO" "${@:3}" <"$T/pipe" >"$T/fed" 2>&1 &
  command=$!
  exec 3>"$T/pipe"
  head -c "$2" "$1" >&3
}
kill_command() {
  kill -9 "$command"
  wait "$command" 2>/dev/null || :
  exec 3>&-
}
single_copy_pool() {
  our ceph osd pool create "$1" "$2" --autoscale-mode off 2>/dev/null
  our ceph osd pool set "$1" size 1 --yes-i-really-mean-it 2>/dev/null
}

cluster_up --osds 3
our ceph config set mon mon_allow_pool_size_one true
single_copy_pool p 4
our ceph osd erasure-code-profile set two k=2 m=1 crush-failure-domain=osd
our ceph osd pool create coded 1 erasure two --autoscale-mode off 2>/dev/null
mkfifo "$T/pipe"
head -c 1M /dev/urandom >"$T/old"
head -c 10M /dev/urandom >"$T/medium"
head -c 80000001 /dev/urandom >"$T/large"

reset() {
  our rados -p p put object "$T/old"
  our rados -p p setxattr object color red
  our rados -p p setomapval object key value
}
has_attributes() {
  same "$(our rados -p p getxattr object color)" red
  same "$(our rados -p p listomapkeys object)" key
}

say "a killed put leaves the object"
reset
feed "$T/medium" 9M rados -p p put object -
kill_command
holds p object "$T/old"
feed "$T/medium" 9M rados -p p put object - --offset 100
kill_command
holds p object "$T/old"
our rados -p p put object "$T/medium"
holds p object "$T/medium"
has_attributes

say "so does one that is too large for a request, and the next one takes over what it left"
for pool in p coded; do
  our rados -p $pool put object "$T/old"
  feed "$T/large" 73M rados -p $pool put object -
  kill_command
  holds $pool object "$T/old"
  same "$(objects $pool)" "object object.loligo-partial"

  our rados -p $pool put object "$T/large"
  holds $pool object "$T/large"
  same "$(objects $pool)" object
done
has_attributes

say "a put that is staged loses no change of another client"
reset
feed "$T/large" 73M rados -p p put object -
our rados -p p setxattr object shape round
exec 3>&-
! wait "$command" || die "the put has succeeded"
grep -q "another client has changed" "$T/fed" || die "the put said: $(cat "$T/fed")"
holds p object "$T/old"
same "$(objects p)" object

say "a put whose file is truncated meanwhile leaves the object"
cp "$T/large" "$T/source"
our ceph osd pause 2>/dev/null
"$LOLIGO" rados -p p -b 1M put object "$T/source" 2>"$T/said" &
command=$!
has_read() { grep -qsE '^pos:\s+[0-9]{7}' "/proc/$command/fdinfo/"*; }
soon "the put does not read" has_read
truncate -s 70M "$T/source"
our ceph osd unpause 2>/dev/null
! wait "$command" || die "the put has succeeded"
grep -q "truncated meanwhile" "$T/said" || die "the put said: $(cat "$T/said")"
holds p object "$T/old"

say "a killed append leaves the object"
for pool in p coded; do
  our rados -p $pool put object "$T/old"
  feed "$T/large" 73M rados -p $pool append object -
  kill_command
  holds $pool object "$T/old"

  our rados -p $pool append object "$T/large"
  holds $pool object <(cat "$T/old" "$T/large")
  same "$(objects $pool)" object
done
has_attributes

say "so does one whose file is truncated meanwhile, and it fails"
reset
cp "$T/large" "$T/source"
our ceph osd pause 2>/dev/null
"$LOLIGO" rados -p p -b 1M append object "$T/source" 2>"$T/said" &
command=$!
soon "the append does not read" has_read
truncate -s 70M "$T/source"
our ceph osd unpause 2>/dev/null
! wait "$command" || die "the append has succeeded"
grep -q "truncated meanwhile" "$T/said" || die "the append said: $(cat "$T/said")"
holds p object "$T/old"
has_attributes
reset

say "puts go on where OSDs take only small requests, and in place for a user who may only write"
our ceph tell 'osd.*' config set osd_max_write_size 5 >/dev/null
our rados -p p put object "$T/medium" --offset 1000
holds p object <(head -c 1000 "$T/old" && cat "$T/medium")
has_attributes
our ceph auth get-or-create client.writer mon 'allow r' osd 'allow w' >"$T/keyring"
expect_fail 1 "cannot stage" our rados --id writer --keyring "$T/keyring" -p p put object "$T/medium"
holds p object <(head -c 1000 "$T/old" && cat "$T/medium")
our rados --id writer --keyring "$T/keyring" -p p put object "$T/medium" --in-place
holds p object "$T/medium"
our ceph tell 'osd.*' config unset osd_max_write_size >/dev/null

say "an import of a large object that is cut or killed leaves the former one"
head -c 40M "$T/large" >"$T/new"
our rados -p p put object "$T/new"
our rados -p p export "$T/export"
our rados -p p put object "$T/old"
our rados -p p setomapval object later value
expect_fail 1 "Unexpected EOF" our rados -p p import <(head -c 30M "$T/export")
holds p object "$T/old"
same "$(objects p)" object
feed "$T/export" 30M rados -p p import -
kill_command
holds p object "$T/old"
our rados -p p import "$T/export" >/dev/null
holds p object "$T/new"
has_attributes
same "$(objects p)" object

say "and no part of an object, which --no-overwrite would keep"
our rados -p p rm object
feed "$T/export" 30M rados -p p import --no-overwrite -
kill_command
our rados -p p import --no-overwrite "$T/export" >/dev/null
holds p object "$T/new"
same "$(objects p)" object

say "an omap that is too large for one message to a replica is written only in place"
our ceph osd pool create pair 1 --size 2 --autoscale-mode off 2>/dev/null
/usr/bin/python3 - <<'PYTHON'
import rados

with rados.Rados(conffile="") as cluster, cluster.open_ioctx("pair") as pool:
    for batch in range(22):
        with rados.WriteOpCtx() as op:
            pool.set_omap(op, tuple(f"{batch}.{n}" for n in range(100)), (b"v" * 32768,) * 100)
            pool.operate_write_op(op, "index")
PYTHON
our rados -p pair export "$T/export"
our rados -p pair setomapval index later value
expect_fail 1 "cannot stage" our rados -p pair import "$T/export"
same "$(our rados -p pair listomapkeys index | wc -l)" 2201
our rados -p pair import --in-place "$T/export" >/dev/null
our rados -p pair export - | cmp - "$T/export"
expect_fail 1 "File too large" our rados -p pair cp index copy
expect_fail 1 "cannot stage" our rados -p pair put index "$T/large"
our rados -p pair put index "$T/large" --in-place
holds pair index "$T/large"
same "$(our rados -p pair listomapkeys index | wc -l)" 2200
same "$(objects pair)" index

shows() { our rbd export --no-progress "p/$1" - | cmp - "$2"; }
snapshots() { our rbd snap ls "p/$1" --format json | jq -r '.[].name' | xargs; }
import_diff() { our rbd import-diff --no-progress "$@"; }
diff_from_pipe() { head -c "$2" "$1" | import_diff - "p/$3"; }
our rbd pool init p
our rbd import --no-progress "$T/new" p/source
our rbd snap create --no-progress p/source@end
our rbd export-diff --no-progress p/source@end "$T/diff"
tail -c 10M "$T/large" >"$T/former"
our rbd import --no-progress "$T/former" p/image

say "commands that create an image or a file leave an existing one"
expect_fail 17 "exists" our rbd import --no-progress "$T/new" p/image
expect_fail 17 "exists" our rbd cp --no-progress p/source p/image
expect_fail 17 "exists" our rbd deep cp --no-progress p/source p/image
expect_fail 17 "exists" our rbd clone --rbd-default-clone-format 2 p/source@end p/image
expect_fail 17 "exists" our rbd export --no-progress p/source "$T/former"
expect_fail 17 "exists" our rbd export-diff --no-progress p/source "$T/former"
expect_fail 17 . our rbd merge-diff --no-progress "$T/diff" "$T/diff" "$T/former"
shows image <(tail -c 10M "$T/large")
shows image "$T/former"

say "a cut or malformed diff file is refused before anything is written"
stamp() { our rados -p p stat2 "$(our rbd info p/image --format json | jq -r .block_name_prefix).0000000000000000"; }
before=$(stamp)
head -c 20M "$T/diff" >"$T/cut"
{ head -c -1 "$T/diff" && printf '?e'; } >"$T/unknown"
{ head -c -1 "$T/diff" && printf 'w\0\0\0\0\1\0\0\0\1\0\0\0\0\0\0\0xe'; } >"$T/outside"
expect_fail 74 "Bad message" import_diff "$T/cut" p/image
expect_fail 74 "unrecognized tag" import_diff "$T/unknown" p/image
expect_fail 22 "outside of the image" import_diff "$T/outside" p/image
same "$(stamp)" "$before" "the first object"
shows image "$T/former"

say "a cut stream is rolled back, also one that would shrink a clone"
expect_fail 74 "rolled back" diff_from_pipe "$T/diff" 20M image
shows image "$T/former"
same "$(snapshots image)" ""
our rbd clone --rbd-default-clone-format 2 p/source@end p/clone
our rbd export-diff --no-progress p/image "$T/shrinking"
expect_fail 74 "rolled back" diff_from_pipe "$T/shrinking" 6M clone
shows clone "$T/new"
import_diff "$T/shrinking" p/clone
shows clone "$T/former"

say "a killed import-diff leaves the former state in a snapshot, and can be repeated"
our rbd feature disable p/image object-map fast-diff exclusive-lock
feed "$T/diff" 20M rbd import-diff --no-progress - p/image
kill_command
left=$(snapshots image)
shows "image@$left" "$T/former"
expect_fail 16 "only a part" our rbd export --no-progress p/image -
expect_fail 0 "interrupted import-diff" import_diff "$T/diff" p/image
shows image@end "$T/new"
shows image "$T/new"
same "$(snapshots image)" "$left end"
same "$(our ceph osd blocklist ls 2>/dev/null | wc -l)" 1 "fences of the killed writer"

say "a rollback undoes no write of another client"
our rbd import --no-progress "$T/former" p/shared
mkfifo "$T/keyboard"
watchers() { our rbd status p/shared --format json | jq '.watchers | length'; }
is_watched() { [ "$(watchers)" -gt "$1" ]; }
open_elsewhere() {
  local before
  before=$(watchers)
  "$LOLIGO" rbd watch p/shared <"$T/keyboard" >/dev/null 3>&- &
  watcher=$!
  exec 4>"$T/keyboard"
  soon "nobody watches" is_watched "$before"
}
close_elsewhere() {
  echo >&4
  wait "$watcher"
  exec 4>&-
}
cut_and_check() {
  exec 3>&-
  ! wait "$command" || die "the import has succeeded"
  left=$(snapshots shared)
  grep -q "snapshot '$left' has its former state" "$T/fed" || die "the import said: $(cat "$T/fed")"
  our rbd snap rm --no-progress "p/shared@$left"
}
open_elsewhere
feed "$T/diff" 6M rbd import-diff --no-progress - p/shared
close_elsewhere
cut_and_check
feed "$T/diff" 6M rbd import-diff --no-progress - p/shared
open_elsewhere
cut_and_check
close_elsewhere

say "a diff that would shrink a migrating image is refused before anything is written"
our rbd import --no-progress "$T/medium" p/moving
our rbd migration prepare p/moving p/moving
printf 'rbd diff v1\ns\0\0\20\0\0\0\0\0w\0\0\0\0\0\0\0\0\4\0\0\0\0\0\0\0datae' >"$T/tiny"
expect_fail 16 "being migrated" import_diff "$T/tiny" p/moving
expect_fail 16 "being migrated" import_diff - p/moving <"$T/tiny"
shows moving "$T/medium"
same "$(snapshots moving)" ""

say "the snapshot stays when a cached write fails, or the shrinking"
our ceph auth get-or-create client.headers mon 'allow *' osd 'allow rx, allow rwx object_prefix rbd_header.' >"$T/keyring"
without_data_rights() { import_diff --id headers --keyring "$T/keyring" "$@"; }
our rbd import --no-progress --image-feature layering "$T/old" p/cached
expect_fail 1 "has its former state" without_data_rights --rbd-cache-writethrough-until-flush false "$T/tiny" p/cached
shows "cached@$(snapshots cached)" "$T/old"
our rbd import --no-progress --image-feature layering "$T/old" p/unshrunk
printf 'rbd diff v1\ns\0\0\0\0\0\0\0\0e' >"$T/emptying"
expect_fail 1 "has its former state" without_data_rights "$T/emptying" p/unshrunk
shows "unshrunk@$(snapshots unshrunk)" "$T/old"

say "an image whose removal was interrupted does not open, and either program finishes that"
single_copy_pool far 1
single_copy_pool near 1
our ceph osd set-require-min-compat-client luminous 2>/dev/null
place() { our ceph osd pg-upmap "$(our ceph osd map "$1" x -f json | jq -r .pgid)" "$2" 2>/dev/null; }
place near 0
place far 1
is_unlisted() { [ -z "$(our rbd ls near)" ]; }
has_no_watcher() { [ -z "$(our rados -p near listwatchers "$1")" ]; }
for program in "$LOLIGO rbd" rbd; do
  our rbd import --no-progress --data-pool far "$T/medium" near/doomed
  header=rbd_header.$(our rbd info near/doomed --format json | jq -r .id)
  kill -STOP "$(cat "$D/run/osd.1.pid")"
  "$LOLIGO" rbd rm --no-progress near/doomed &
  command=$!
  soon "the image stays listed" is_unlisted
  client=$(our rados -p near listwatchers "$header" | sed 's/^watcher=\([^ ]*\) .*/\1/')
  kill_command
  kill -CONT "$(cat "$D/run/osd.1.pid")"
  expect_fail 2 "No such file" rbd info near/doomed

  our ceph osd blocklist add "$client" 2>/dev/null
  soon "the dead client watches on" has_no_watcher "$header"
  $program rm --no-progress near/doomed
  same "$(our rbd trash ls --all near)" ""
  same "$(objects far)" rbd_info
done
say ok
