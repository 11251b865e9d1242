#!/usr/bin/env bash
# Migrations whose steps and writers alternate between stock's rbd and librbd and ours, against plain files.
# loligo-only
# needs-client-lib
# limit-seconds: 400
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"

[ -e "$CLIENT_LIB/librbd.so.1" ] || die "no library in $CLIENT_LIB"
helper=$(realpath "$(dirname "$0")/migration.py")
# Both take whose program or library it is, `stock` or `ours`.
tool() { if [ "$1" = stock ]; then rbd "${@:2}"; else "$LOLIGO" rbd "${@:2}"; fi; }
library() { LD_LIBRARY_PATH=$([ "$1" = stock ] || echo "$CLIENT_LIB") /usr/bin/python3 "$helper" "${@:2}"; }
other() { if [ "$1" = stock ]; then echo ours; else echo stock; fi; }
# check WHO IMAGE: the image, its snapshots and its clones equal their files.
check() {
  local state
  for state in "" @s1 @s2; do
    tool "$1" export --no-progress "$2$state" - | cmp - "$T/image$state" || die "$2$state, read by $1"
  done
  for state in 1 2; do
    tool "$1" export --no-progress "a/clone$state" - | cmp - "$T/image@s$state" || die "clone$state, read by $1"
  done
}
snapshot() { "$LOLIGO" rbd snap create --no-progress "$1@$2"; cp "$T/image" "$T/image@$2"; }

for pool in a b; do "$LOLIGO" ceph osd pool create $pool 4 2>/dev/null; "$LOLIGO" rbd pool init $pool; done
head -c 5M /dev/urandom >"$T/base"; truncate -s 8M "$T/base"
rbd import --no-progress --object-size 512K "$T/base" a/base
rbd snap create --no-progress a/base@s; rbd snap protect a/base@s

# story PREPARES EXECUTES ENDS commit|abort OPTIONS...
story() {
  local prepares=$1 executes=$2 ends=$3 end=$4 left=b/moved; shift 4
  say "$prepares prepares $*, $executes executes, $ends ${end}s"
  cp "$T/base" "$T/image"; tool ours clone a/base@s a/image
  # Stock's abort damages a clone, and forgets zeros that were written to the target.
  local -x ZEROS=0.3
  if [ "$ends $end" = "stock abort" ]; then tool ours flatten --no-progress a/image; ZEROS=0; fi
  library ours write a/image "$T/image" 1; snapshot a/image s1
  library stock write a/image "$T/image" 2; snapshot a/image s2
  library ours write a/image "$T/image" 3
  tool ours snap protect a/image@s1
  tool ours clone --rbd-default-clone-format 1 a/image@s1 a/clone1
  tool ours clone --rbd-default-clone-format 2 a/image@s2 a/clone2

  tool "$prepares" migration prepare a/image b/moved "$@"
  same "$(tool ours status b/moved)" "$(rbd status b/moved)" "status"
  same "$(tool ours status b/moved --format json)" "$(rbd status b/moved --format json)" "status in JSON"
  check "$(other "$prepares")" b/moved
  library "$(other "$prepares")" write b/moved "$T/image" 4
  check "$prepares" b/moved
  if [ "$executes" != nobody ]; then
    # The writer has the lock, so it is asked to do the copying.
    library "$(other "$executes")" write b/moved "$T/image" 5 "$T/stop" &
    wait_until 60 "the writer has the lock" test -e "$T/stop.ready"
    tool "$executes" migration execute --no-progress b/moved
    touch "$T/stop"; wait $! || die "the writer failed"; rm "$T/stop" "$T/stop.ready"
    rbd status b/moved | grep -q 'state: executed' || die "$(rbd status b/moved)"
  fi
  if [ "$end" = commit ]; then
    expect_fail 16 'run again with force flag' tool "$ends" migration commit --no-progress b/moved
    tool "$ends" migration commit --no-progress --force b/moved 2>/dev/null
  else
    tool "$ends" migration abort --no-progress b/moved; left=a/image
  fi
  check stock $left
  for state in "" @s1 @s2; do rbd object-map check --no-progress "$left$state" 2>/dev/null || :; done
  if rbd info $left | grep 'migrating\|invalid'; then die "$(rbd info $left)"; fi
  same "$(rbd children $left@s1; rbd children $left@s2)" $'a/clone1\na/clone2' "clones"
  for image in a/clone1 a/clone2; do tool ours rm --no-progress $image; done
  tool ours snap unprotect $left@s1; tool ours snap purge --no-progress $left; tool ours rm --no-progress $left
  same "$(rbd ls a; rbd ls b; rbd trash ls --all a)" base "images that are left"
}
story stock ours ours commit
story ours stock stock commit --object-size 1M
story ours ours stock commit --flatten --object-size 256K --stripe-unit 64K --stripe-count 3
story stock nobody ours abort
story ours nobody stock abort
story stock stock ours abort --object-size 1M

say "the same calls of both libraries"
for who in stock ours; do library $who calls a b >"$T/$who"; done
diff "$T/stock" "$T/ours" || die "results differ (< stock, > ours)"

say "refusals"
tool ours create --size 1M a/image
expect_fail 22 'not migrating' tool ours migration execute a/image
expect_fail 95 'imports by migration are not' tool ours migration prepare --import-only a/base@s b/imported
rbd migration prepare --import-only a/base@s b/imported
same "$(tool ours status b/imported)" "$(rbd status b/imported)" "status of an import"
expect_fail 95 'not supported' tool ours export b/imported -
expect_fail 95 "use stock's" tool ours migration execute b/imported
library stock write a/image /dev/null 0 "$T/stop" &
wait_until 60 "the image is open" test -e "$T/stop.ready"
expect_fail 16 'the image is open' tool ours migration prepare a/image b/moved
touch "$T/stop"; wait $!
say ok
