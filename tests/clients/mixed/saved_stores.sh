#!/usr/bin/env bash
# The stores that each release wrote open with all their contents: as they are, finalized, and after a crash.
# limit-seconds: 180
# loligo-only
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/mixed/support/lib.sh
. "$HERE/support/lib.sh"

clean_up() {
  local status=$?
  [ $status = 0 ] || { tail -n 15 "$D"/log/* || :; echo "FAILED: $0 (exit $status)"; }
  "$LOLIGO" down --dir "$D" >/dev/null || :
  rm -rf "$T"
}
trap clean_up EXIT
up() { "$LOLIGO" up --dir "$D" >/dev/null; }
can_finalize() { ! "$LOLIGO" finalize --dir "$D" --dry-run | grep -q "waits for"; }

for release in 48a512d adac8ea; do
  say "the stores of $release"
  D=$T/$release
  export CEPH_CONF=$D/ceph.conf
  mkdir "$D"
  tar -C "$D" -xf "$HERE/../../releases/$release/stores.tar.xz"
  find "$D" -name ceph.conf -exec sed -i "s|/tmp/loligo-saved|$D|" {} +
  up
  python contents.py check "$D"
  same "$(storage_level in_use) $(superblock_levels 0)" "1 1 1" "the levels before finalizing"

  say "finalized, killed, and started again"
  soon "all daemons have announced their level" can_finalize
  "$LOLIGO" finalize --dir "$D"
  [ ! -e "$D/cloud.json" ] || stop KILL agent cloud
  stop KILL mon.a osd.0
  up
  python contents.py check "$D"
  newest=$(storage_level newest)
  same "$("$LOLIGO" finalize --dir "$D" | grep -vc "there is nothing to finalize")" 0 "parts that are not finalized"
  soon "the OSD's store is at level $newest" osd_is_at 0 "$newest"
  "$LOLIGO" down --dir "$D" >/dev/null
done
say "ok"
