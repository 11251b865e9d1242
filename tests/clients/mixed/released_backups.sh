#!/usr/bin/env bash
# A release's backups restore, and until its cluster is finalized it reads the stores and backups that we add.
# loligo-only
# needs-release: 0.4
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/steward/lib.sh
. "$(dirname "$0")/../steward/lib.sh"

cd "$T"
LOLIGO=$RELEASED own_cluster --osds 1 --osd-size 1G
# restores PROGRAM STORE IMAGE: that program brings the store's backup back as this image.
restores() {
  "$1" backup restore --store "$2" "$("$1" backup list --store "$2" --json | jq -r '.[0].id')" --to "b/$3"
  same "$(rbd_sum "b/$3")" "$(sha data)" "the image $3"
}

"$RELEASED" ceph osd pool create b 4 2>/dev/null && "$RELEASED" rbd pool init b
head -c 5M /dev/urandom >data && truncate -s 13M data && "$RELEASED" rbd import --no-progress data b/one

say "the release's backup restores, and ours builds on it"
"$RELEASED" backup store add old --url "$T/old" --key-file key 2>/dev/null
"$RELEASED" backup create rbd:b/one
restores "$LOLIGO" old ours
"$LOLIGO" backup create rbd:b/one | grep ' 0 B read'
"$LOLIGO" backup verify

say "the release reads what we add"
expect_fail 1 'connections needs .* level 4' "$LOLIGO" backup store add new --url "$T/new" --key-file key --connections 2
"$LOLIGO" backup store add new --url "$T/new" --key-file key
"$LOLIGO" backup create --store new rbd:b/one --connections 2
restores "$RELEASED" new theirs
say ok
