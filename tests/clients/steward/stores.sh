#!/usr/bin/env bash
# A folder as a store: its key, its owner, its limits, the lock of a killed restic, and a full file system.
# loligo-only
# needs-debian: restic
[ -n "${HAS_MOUNTS:-}" ] || HAS_MOUNTS=1 exec unshare --mount bash "$0"
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"

cd "$T"
# Another user must reach the store.
SHARED=$(mktemp -d /tmp/stores.XXXXXX) STARTED=()
clean_up() {
  local status=$?
  [ $status = 0 ] || { tail -n 20 steward.log || :; echo "FAILED: $0 (exit $status)"; }
  kill "${STARTED[@]}" 2>/dev/null || :
  umount "$T/small" 2>/dev/null || :
  rm -rf "$T" "$SHARED"
}
trap clean_up EXIT
STORE=$SHARED/store
export RESTIC_REPOSITORY=$STORE RESTIC_PASSWORD_FILE=$T/key RESTIC_CACHE_DIR=$T/cache
backup() { "$LOLIGO" backup "$@"; }
schedule() { "$LOLIGO" schedule "$@"; }

"$LOLIGO" steward run --dir steward --id a --interval 1s 2>steward.log &
STARTED+=($!)
"$LOLIGO" ceph osd pool create b 4 2>/dev/null && "$LOLIGO" rbd pool init b
head -c 1M /dev/urandom >data && "$LOLIGO" rbd import --no-progress data b/one

say "a key is made only for a new repository"
chown nobody: "$SHARED"
backup store add here --url "$STORE" --key-file key --connections 4 2>/dev/null
expect_fail 1 'kye does not exist, and .* has a repository' backup store add again --url "$STORE" --key-file kye
expect_fail 1 'Not a directory' backup store add file --url "$T/data/store" --key-file kye
[ ! -e kye ] || die "a useless key stays"

say "a limit of bandwidth"
expect_fail 2 'is no rate' backup create rbd:b/one --upload-limit 20M
BEGAN=$SECONDS
backup create rbd:b/one --upload-limit 512KiB/s
[ $((SECONDS - BEGAN)) -ge 2 ] || die "the limit does not hold"
same "$(find "$STORE" ! -user nobody)" "" "the files that the folder's owner cannot read"

ID=$(backup list --json | jq -r '.[0].id')
same "$(backup dump "$ID" manifest.json)" "$(restic -q --no-lock dump "$ID" /manifest.json)" "the manifest"

say "a run says that it waits for a lock"
mkfifo never
restic key passwd --new-password-file never &
RESTIC=$! STARTED+=($!)
# restic opens the pipe once it has its lock, and then waits for a password.
exec 3>never
same "$(backup unlock --json | jq -c 'map([.pid, .exclusive, .removed])')" "[[$RESTIC,true,false]]" "a living holder's lock"
wait_until $((20 * PATIENCE)) "the steward leads" grep -q leads steward.log
schedule add nightly backup rbd:b/one pool:b --store here --when 'every 5000w'
schedule run nightly >ran 2>&1 &
RUN=$! STARTED+=($!)
wait_until $((20 * PATIENCE)) "the command names the holder" grep -q "waiting for process $RESTIC .*backup unlock" ran
schedule list 2>&1 | grep "nightly is waiting for process $RESTIC"

say "unlock removes it once restic is dead"
kill -9 "$RESTIC"
wait "$RESTIC" 2>/dev/null || :
backup unlock | grep " $RESTIC .*exclusive .*removed"
wait "$RUN" || die "$(cat ran)"
same "$(schedule list --json | jq -c '.runs.nightly | [.waiting, .last[1].made]')" '[null,1]' "the run"
same "$(backup unlock)" "the store has no locks"

say "a store without a free byte is pruned, and again when it is full again"
mkdir small && mount -t tmpfs -o size=4M small small
backup store add small --url "$T/small" --key-file key
backup create rbd:b/one --store small
head -c 1M /dev/urandom | "$LOLIGO" rbd import --no-progress - b/two
for _ in 1 2; do
  backup create rbd:b/two --store small
  backup forget "$(backup list b/two --store small --json | jq -r '.[0].id')" --store small
  expect_fail 1 'No space left' cp /dev/zero small/filler
  expect_fail 1 'No space left' backup create rbd:b/one --store small
  same "$(backup prune --store small)" "1.0 MiB are freed"
  rm small/filler
done
restic -q -r small check --read-data
say ok
