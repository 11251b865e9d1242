# shellcheck shell=bash
# Two mirrored sites, a and b. The script gives `site_up`, `site_down`, `tool` (its `rbd`) and `daemon`, each by site.

# Sockets lie below this folder, so its path must be short.
SITES=$(mktemp -d /tmp/sites.XXXXXX)
COUNTED=$(dirname "${BASH_SOURCE[0]}")/../counted.py IMAGE=m/disk WRITER=
declare -A DAEMON
on() { CEPH_CONF=$SITES/$1/ceph.conf "${@:2}"; }
start() { CEPH_CONF=$SITES/$1/ceph.conf daemon "$1" >>"$T/$1.log" 2>&1 & DAEMON[$1]=$!; }

sites_down() {
  local status=$? site; set +e
  for site in a b; do [ $status = 0 ] || on $site timeout 20 rbd mirror pool status m --verbose; done
  kill -9 "${DAEMON[@]}" "$WRITER" 2>/dev/null
  site_down a; site_down b
  [ $status = 0 ] || { tail -n 25 "$T"/*.log; echo "FAILED: $0 (exit $status)"; }
  rm -rf "$T" "$SITES"
}

state() { tool "$1" mirror image status $IMAGE --format json 2>/dev/null | jq -r '.state + " " + .description'; }
has_state() { state "$1" | grep -q "$2"; }
has_snapshot() {
  on "$1" rbd snap ls --all $IMAGE --format json 2>/dev/null |
    jq -e "any(.namespace | .primary_snap_id == $2 and .complete)" >/dev/null
}
# synced FROM TO: a new mirror snapshot arrives.
synced() {
  local id; id=$(tool "$1" mirror image snapshot $IMAGE | sed 's/.*: //')
  wait_until 400 "snapshot $id does not reach $2" has_snapshot "$2" "$id"
}
count() { on "$1" /usr/bin/python3 "$COUNTED" check $IMAGE; }
has_written() { [ "$(cat "$T/acked" 2>/dev/null || echo 0)" -ge "$1" ]; }
more_writes() { wait_until 120 "the writer hangs" has_written $(($(cat "$T/acked" 2>/dev/null || echo 0) + 30)); }
writer() { CEPH_CONF=$SITES/$1/ceph.conf /usr/bin/python3 "$COUNTED" write $IMAGE "$T/acked" >/dev/null & WRITER=$!; more_writes; }
no_writer() { kill "$WRITER"; wait "$WRITER"; }
promotes() { tool "$1" mirror image promote $IMAGE >"$T/promote.log" 2>&1; }
is_well() { tool "$1" mirror pool status m --format json | jq -e '.summary | .health == "OK" and .daemon_health == "OK"' >/dev/null; }

two_sites() {
  local site
  trap sites_down EXIT
  for site in a b; do
    site_up $site
    on $site ceph osd pool create m 4 4 --autoscale-mode off >/dev/null 2>&1
    tool $site pool init m; tool $site mirror pool enable --site-name $site m image
    on $site ceph auth get-or-create client.rbd-mirror.a mon 'profile rbd-mirror' osd 'profile rbd' -o "$T/$site.keyring"
  done
  tool a mirror pool peer bootstrap create m >"$T/token"
  tool b mirror pool peer bootstrap import --direction rx-tx m "$T/token"
  start a; start b
  tool a create $IMAGE --size 24M --object-size 1M; tool a image-meta set $IMAGE color red
  tool a snap create --no-progress $IMAGE@empty
  tool a mirror image enable $IMAGE snapshot >/dev/null
}

# planned FROM TO: no acknowledged write is lost.
planned() {
  say "a planned failover from $1 to $2"
  writer "$1"; synced "$1" "$2"; more_writes; synced "$1" "$2"
  same "$(tool "$2" image-meta get $IMAGE color) $(tool "$2" snap ls $IMAGE --format json | jq -r '.[].name')" "red empty" "the copy"
  ! promotes "$2" || die "both sites are primary"
  ! on "$2" rbd bench --io-type write --io-total 4K $IMAGE >/dev/null 2>&1 || die "the copy takes writes"
  more_writes; no_writer
  tool "$1" mirror image demote $IMAGE >/dev/null
  wait_until 400 "$2 is not promoted" promotes "$2"
  same "$(count "$2")" "$(cat "$T/acked")" "the writes at $2"
}

# called_off FROM TO: a request for a resync ends with the promotion by stock's `rbd`, also without a daemon.
called_off() {
  say "a failover from $1 to $2 is called off"
  kill "${DAEMON[$1]}"; wait "${DAEMON[$1]}" || :
  # A daemon that was at work leaves its watch until that times out, and stock's `resync` fails for so long.
  wait_until 400 "the image at $1 stays watched" is_unwatched "$1"
  on "$1" rbd mirror image demote $IMAGE >/dev/null
  on "$1" rbd mirror image resync $IMAGE >/dev/null
  on "$1" rbd mirror image promote $IMAGE >/dev/null
  same "$(on "$1" rados -p m listomapkeys "rbd_header.$(image_id "$1")" | grep -c '^metadata_\.rbd_mirror\.' || :)" 0 "requests"
  start "$1"; synced "$1" "$2"
}
image_id() { tool "$1" info $IMAGE --format json | jq -r .id; }
is_unwatched() { tool "$1" status $IMAGE --format json | jq -e '.watchers == []' >/dev/null; }

# hasty FROM TO: FROM takes the image back before its daemon has seen that TO was primary.
hasty() {
  say "a failover from $1 to $2, and back at once"
  kill "${DAEMON[$1]}"; wait "${DAEMON[$1]}" || :
  tool "$1" mirror image demote $IMAGE >/dev/null
  wait_until 400 "$2 is not promoted" promotes "$2"
  ! promotes "$1" || die "both sites are primary"
  tool "$2" mirror image demote $IMAGE >/dev/null
  ! promotes "$1" || die "$1 is promoted before the demotion of $2 has arrived"
  on "$1" rbd mirror image promote $IMAGE >/dev/null
  start "$1"; synced "$1" "$2"
}

names_split_brain() { on "$1" ceph health detail | grep "image ${IMAGE#*/}: split-brain" >/dev/null; }

# forced FROM TO: the image is as it was at a mirror snapshot, the last one that arrived or a later one.
forced() {
  say "a forced failover from $1 to $2"
  local safe found
  writer "$1"; safe=$(cat "$T/acked"); synced "$1" "$2"; more_writes
  # Stock's daemon writes a difference after it has taken the snapshot for it, so its rollback loses one snapshot more.
  if [ "$2" = "${STOCK_SITE:-}" ]; then synced "$1" "$2"; more_writes; fi
  # The daemon dies with a snapshot on its way.
  tool "$1" mirror image snapshot $IMAGE >/dev/null; sleep "0.$((RANDOM % 10))"; kill -9 "${DAEMON[$2]}"
  more_writes; tool "$1" mirror image snapshot $IMAGE >/dev/null
  tool "$2" mirror image promote --force $IMAGE >/dev/null
  no_writer
  found=$(count "$2"); [ "$found" -ge "$safe" ] || die "write $safe had arrived, and $found is the last"
  rm "$T/acked"; start "$2"; writer "$2"; no_writer
  say "$1 returns, with writes that $2 never saw"
  if [ -z "${STOCK_SITE:-}" ]; then
    wait_until 400 "the health of $1 names no split brain" names_split_brain "$1"
    wait_until 400 "the health of $2 names no split brain" names_split_brain "$2"
  fi
  tool "$1" mirror image demote $IMAGE >/dev/null
  wait_until 400 "$1 sees no split brain" has_state "$1" 'error split-brain'
  tool "$1" mirror image resync $IMAGE >/dev/null
  synced "$2" "$1"; wait_until 400 "$1 does not follow" has_state "$1" up+replaying
  synced "$2" "$1"
  same "$(count "$1")" "$(cat "$T/acked")" "the writes at $1"
}

# said_alike SITE: stock's `rbd` and ours print the same.
said_alike() {
  local words format
  wait_until 400 "$1 is not well" is_well "$1"
  for words in "mirror pool info m --all" "mirror pool status m --verbose" "mirror image status $IMAGE" "info $IMAGE" "snap ls --all $IMAGE"; do
    for format in plain json xml; do
      # shellcheck disable=SC2086
      diff <(on "$1" rbd $words --format $format | timeless) <(on "$1" "$LOLIGO" rbd $words --format $format | timeless) ||
        die "rbd $words --format $format"
    done
  done
}
timeless() { sed -E 's/[0-9]{2}:[0-9]{2}:[0-9]{2}/TIME/g'; }

is_gone() { [ -z "$(tool "$1" ls m)" ]; }
has_count() { [ "$(count "$1" 2>/dev/null)" = "$(cat "$T/acked")" ]; }

scheduled() {
  say "the manager takes snapshots by a schedule"
  writer "$1"; no_writer
  tool "$1" mirror snapshot schedule add --pool m 1m
  same "$(on "$1" rbd mirror snapshot schedule ls --pool m)" "every 1m" "the schedule"
  on "$1" rbd mirror snapshot schedule status >/dev/null
  wait_until 200 "no scheduled snapshot arrives" has_count "$2"
  on "$1" rbd mirror snapshot schedule rm --pool m 1m
  same "$(tool "$1" mirror snapshot schedule ls --pool m)" "" "the schedules"
}

removed() {
  say "a removal reaches the other site"
  tool "$1" snap purge --no-progress $IMAGE; tool "$1" rm --no-progress $IMAGE
  wait_until 400 "the copy stays" is_gone "$2"
}
