#!/usr/bin/env bash
# A release's backups of a server and of its whole cloud restore in each way, and restic reads their store.
# limit-seconds: 900
# loligo-only
# needs-release: 0.4..
# needs-debian: restic
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/mixed/support/lib.sh
. "$(dirname "$0")/support/lib.sh"

clean_up() {
  local status=$? folder
  [ $status = 0 ] || { tail -n 12 "$T"/*/log/{cloud,steward}* || :; echo "FAILED: $0 (exit $status)"; }
  for folder in "$T"/{old,new}; do "$LOLIGO" down --dir "$folder" &>/dev/null || :; done
  rm -rf "$T"
}
trap clean_up EXIT

say "the release saves a cloud"
LOLIGO=$RELEASED python released_cloud.py save "$T"
say "it comes back on new storage"
python released_cloud.py restore-all "$T"
say "its server comes back in the upgraded cloud"
python released_cloud.py restore-server "$T"
say ok
