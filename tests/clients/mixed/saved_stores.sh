#!/usr/bin/env bash
# The stores that each release wrote open with all their contents: as they are, finalized, and after a crash.
# So do its exported PG and the backup of its cloud.
# limit-seconds: 300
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
check() {
  python contents.py check "$D"
  [ ! -e "$D/services.json" ] || python services.py check "$D"
  [ ! -e "$D/level_3.json" ] || python level_3.py check "$D"
}
# The releases of Ceph that the maps and the daemons name.
ceph_releases() {
  for report in "osd dump" "mon dump" versions; do
    xargs "$LOLIGO" ceph -c "$D/ceph.conf" <<<"$report" 2>/dev/null
  done | grep -oE 'pacific|tentacle' | sort -u
}
ceph_release_at() { if (($1 < 4)); then echo pacific; else echo tentacle; fi; }
tool() { "$LOLIGO" objectstore-tool --data-path "$D/osd/ceph-$osd" "$@" >/dev/null; }

# Release 0.4 brought block.db.
mapfile -t archives < <(releases_since 0.1 | sed 's|$|/stores|'; releases_since 0.4 | sed 's|$|/block-db|')
[[ ${archives[*]} = 0.1/stores*0.4/block-db* ]] || die "releases are not listed: ${archives[*]}"
for archive in "${archives[@]}"; do
  say "$archive"
  release=${archive%/*}
  D=$T/${archive/\//-}
  unpack "$release" "${archive#*/}"
  levels=$(superblock_levels 0)
  up
  check
  [[ $archive != */block-db ]] || uses_block_db
  same "$(storage_level in_use) $(superblock_levels 0)" "${levels% *} $levels" "the levels before finalizing"
  same "$(ceph_releases)" "$(ceph_release_at "${levels% *}")" "the release before finalizing"

  say "finalized, killed, and started again"
  soon "all daemons have announced their level" can_finalize
  "$LOLIGO" finalize --dir "$D"
  [ ! -e "$D/cloud.json" ] || stop KILL agent cloud
  [ ! -e "$D/services.json" ] || stop KILL mds.a mds.b
  stop KILL mon.a osd.0
  up
  check
  same "$(ceph_releases)" tentacle "the release after finalizing"
  newest=$(storage_level newest)
  same "$("$LOLIGO" finalize --dir "$D" | grep -vc "there is nothing to finalize")" 0 "parts that are not finalized"
  soon "the OSD's store is at level $newest" osd_is_at 0 "$newest"

  if [ -e "$D/pg.export" ]; then
    say "its exported PG is imported, and its cloud is restored from its backup"
    pg=$(exported_pg) osd=$(exported_osd)
    "$LOLIGO" down --dir "$D" >/dev/null
    tool --op export-remove --pgid "$pg" --file "$T/removed.$release"
    tool --op import --file "$D/pg.export"
    mv "$D/cloud" "$D/cloud.old"
    "$LOLIGO" cloud restore "$D/cloud.backup" --dir "$D/cloud" >/dev/null
    up
    check
  fi
  "$LOLIGO" down --dir "$D" >/dev/null
done
say "ok"
