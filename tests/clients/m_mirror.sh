#!/usr/bin/env bash
# Stock rbd-mirror between loligo and a stock cluster, set up as its documentation says: both ways, in snapshot and in journal mode. Contents are equal,
# every status is OK; then all four images change sides, and go the other way.
# The stock cluster is this script's own.
# limit-seconds: 600
# loligo-only
# needs-stock-daemons
. "$(dirname "$0")/lib.sh"
S=$T/stock; STOCK=$(dirname "$0")/../bench/stock.sh; OURS=$CEPH_CONF; P=mirrored; DAEMONS=()
# on SITE program...: the clusters go by the names that their peers give them.
conf() { if [ "$1" = loligo ]; then echo "$OURS"; else echo "$S/ceph.conf"; fi; }
on() { CEPH_CONF=$(conf "$1") "${@:2}"; }
stop() {
  local p; for p in "${DAEMONS[@]}"; do kill "$p" 2>/dev/null; done
  for p in "${DAEMONS[@]}"; do timeout 20 tail --pid="$p" -f /dev/null; kill -9 "$p" 2>/dev/null; done
  [ ! -e "$S/ceph.conf" ] || "$STOCK" down "$S"
  { ceph osd pool rm $P $P --yes-i-really-really-mean-it; ceph auth rm client.rbd-mirror.a; ceph auth rm client.rbd-mirror-peer; } >/dev/null 2>&1
  for p in $(ceph config-key ls 2>/dev/null | grep -o 'rbd/mirror/[^"]*'); do ceph config-key rm "$p" 2>/dev/null; done
}
trap 'status=$?; set +e; [ $status = 0 ] || for s in loligo stock; do on $s timeout 20 rbd mirror pool status $P --verbose; done; stop; [ $status = 0 ] || tail -n 15 "$T"/*.log; rm -rf "$T"; [ $status = 0 ] || echo "FAILED: $0 (exit $status)"' EXIT

say "a stock cluster"
port=$(/usr/bin/python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])')
"$STOCK" up "$S" "$port" 1 >"$T/up.log" 2>&1 || die "the stock cluster does not start"
manager() { on stock ceph mgr stat | grep -q '"available": true'; }
wait_until 360 "the stock cluster has no manager" manager
on stock ceph config set global mon_allow_pool_size_one true

say "a pool on both sides, a user for each daemon, peers by a token"
for site in loligo stock; do
  on $site ceph osd pool create $P 8 8 --autoscale-mode off >/dev/null 2>&1
  [ $site = loligo ] || on stock ceph osd pool set $P size 1 --yes-i-really-mean-it >/dev/null 2>&1
  on $site rbd pool init $P; on $site rbd mirror pool enable --site-name $site $P image
  on $site ceph auth get-or-create client.rbd-mirror.a mon 'profile rbd-mirror' osd 'profile rbd' -o "$T/$site.keyring"
done
on loligo rbd mirror pool peer bootstrap create --site-name loligo $P >"$T/token"
on stock rbd mirror pool peer bootstrap import --site-name stock --direction rx-tx $P "$T/token"
for site in loligo stock; do
  CEPH_CONF=$(conf $site) rbd-mirror -f --id rbd-mirror.a --keyring "$T/$site.keyring" --log-file "$T/$site.log" --admin-socket "$T/$site.asok" --debug-rbd-mirror "${DEBUG:-0}" >"$T/$site.out" 2>&1 &
  DAEMONS+=($!)
done

status() { on "$1" rbd mirror image status "$P/$2" --format json; }
# replays SITE IMAGE: the site's daemon follows the other site's image.
replays() { [ "$(status "$1" "$2" 2>/dev/null | json 'd["state"]' 2>/dev/null)" = up+replaying ]; }
# has_snapshot SITE IMAGE ID: the other site's mirror snapshot is here, whole.
has_snapshot() { on "$1" rbd snap ls --all "$P/$2" --format json 2>/dev/null | json "any(s['namespace'].get('primary_snap_id') == $3 and s['namespace'].get('complete') for s in d)" 2>/dev/null | grep -q True; }
# (The status may be of the time before the last write: so the contents are asked, too.)
no_entries_behind() { status "$1" "$2" 2>/dev/null | json 'json.loads(d["description"].split(", ", 1)[1])["entries_behind_primary"] == 0' 2>/dev/null | grep -q True; }
sum() { on "$1" rbd_sum "$P/$2"; }
equal() { [ "$(sum loligo "$1")" = "$(sum stock "$1")" ]; }
ways=("loligo stock snapshot" "loligo stock journal" "stock loligo snapshot" "stock loligo journal"); declare -A ids
# for_ways CMD: CMD FROM TO MODE IMAGE for each; FROM has the image first.
for_ways() { local w from to mode; for w in "${ways[@]}"; do read -r from to mode <<<"$w"; "$1" "$from" "$to" "$mode" "$from-$mode"; done; }
# written FROM TO MODE IMAGE, followed FROM TO MODE IMAGE: the image is written to on FROM, and is then the same on TO.
written() {
  on "$1" rbd bench --io-type write --io-size 64K --io-total 2M --io-pattern rand "$P/$4" >/dev/null
  [ "$3" = journal ] || ids[$4]=$(on "$1" rbd mirror image snapshot "$P/$4" | sed 's/.*: //')
}
followed() {
  say "$3 mode, from $1 to $2"
  if [ "$3" = snapshot ]; then wait_until 240 "snapshot ${ids[$4]} of $4 does not reach $2" has_snapshot "$2" "$4" "${ids[$4]}"
  else wait_until 240 "$4 differs on $2" equal "$4"; wait_until 240 "$4 is behind on $2" no_entries_behind "$2" "$4"; fi
  wait_until 240 "$4 is not replayed on $2" replays "$2" "$4"; same "$(sum "$2" "$4")" "$(sum "$1" "$4")" "$4, $3 mode, from $1 to $2"
}
well() { on "$1" rbd mirror pool status $P --verbose --format json >"$T/status"; json '[d["summary"][k] for k in ("health", "daemon_health", "image_health")] == ["OK"] * 3 and len(d["daemons"]) == 1 and len(d["images"]) == 4' <"$T/status" | grep -q True; }
all_well() { local site; for site in loligo stock; do wait_until 240 "rbd mirror pool status on $site is not well" well $site; done; }

say "an image of each kind"
head -c 16M /dev/urandom >"$T/img"
made() { on "$1" rbd import --no-progress "$T/img" "$P/$4"; on "$1" rbd mirror image enable "$P/$4" "$3" >/dev/null; }
for_ways made; for_ways written; for_ways followed; all_well

say "all change sides"
demoted() { on "$1" rbd mirror image demote "$P/$4" >/dev/null; }
promotes() { on "$1" rbd mirror image promote "$P/$2" >"$T/promote.log" 2>&1; }
promoted() { wait_until 240 "$4 is not promoted on $2" promotes "$2" "$4"; }
back() { "$BACK" "$2" "$1" "$3" "$4"; }
for_ways demoted; for_ways promoted; BACK=written for_ways back; BACK=followed for_ways back; all_well
say "ok"
