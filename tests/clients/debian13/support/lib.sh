# shellcheck shell=bash
# The steps by hand of docs/reference/mixed-clusters.md, from the Ceph in the root DEBIAN_13, whose name is RELEASE.
# shellcheck source=tests/clients/debian13/lib.sh
. "$(dirname "$0")/lib.sh"

export CEPH_CONF=$D/ceph.conf
port=$(/usr/bin/python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
our_pids=()
stop_ours() {
  kill "${our_pids[@]}" 2>/dev/null || :
  wait
  our_pids=()
}
stop_all() {
  local status=$?
  [ $status = 0 ] || tail -n 8 "$D"/log/*.log || :
  stop_ours
  in_13 bash "$D/stock.sh" down "$D" || :
  leave_13
}
trap stop_all EXIT

ceph() { "$LOLIGO" ceph "$@"; }
stock() { in_13 timeout $((60 * PATIENCE)) "$@"; }
ours() { timeout $((60 * PATIENCE)) "$LOLIGO" "$@"; }
start_ours() {
  "$LOLIGO" "$@" -f &
  our_pids+=($!)
}
start_our_osds() {
  for osd in 2 3 4; do start_ours osd -i $osd --crush-location "root=loligo host=new"; done
}
all_are_up() { ceph osd stat | grep -q " 5 up"; }
osdmap() { ceph osd dump -f json | json "$1"; }
# exchange NAME: in each pool, each kind of client reads what the other has written.
exchange() {
  for pool in "${pools[@]}"; do
    stock rados -p "$pool" put "$1-stock" "$D/data"
    ours rados -p "$pool" put "$1-ours" "$D/data"
  done
  verify "$1"
}
verify() {
  for pool in "${pools[@]}"; do
    ours rados -p "$pool" get "$1-stock" - | cmp - "$D/data"
    stock rados -p "$pool" get "$1-ours" - | cmp - "$D/data"
  done
}
# Gives the only PG of a pool its last OSD as primary.
change_primary() {
  local pg osd
  read -r pg osd < <(ceph osd map "$1" any -f json | json 'd["pgid"], d["up"][-1]')
  stock ceph osd pg-upmap-primary "$pg" "$osd"
}

say "two OSDs of $RELEASE, and three of ours"
sed '/ceph-mgr/d' "$(dirname "$0")/../../bench/stock.sh" >"$D/stock.sh"
in_13 bash "$D/stock.sh" up "$D" "$port" 2
for osd in 2 3 4; do
  uuid=$(cat /proc/sys/kernel/random/uuid)
  mkdir "$D/osd/$osd"
  ceph osd new "$uuid" $osd >/dev/null
  ceph auth get-or-create osd.$osd mon 'allow profile osd' mgr 'allow profile osd' osd 'allow *' >"$D/osd/$osd/keyring"
  ours osd -i $osd --mkfs --osd-uuid "$uuid" --bluestore-block-size 1G
done
start_our_osds
wait_until $((60 * PATIENCE)) "our OSDs do not boot" all_are_up

say "pools on each kind, with upmapped primaries"
head -c 1M /dev/urandom >"$D/data"
pools=(old new)
ceph osd set-require-min-compat-client "$RELEASE"
ceph osd crush rule create-replicated on-loligo loligo osd
ceph osd pool create old 1 1 --size 2
ceph osd pool create new 1 1 replicated on-loligo
change_primary old
change_primary new
if [ "$RELEASE" != reef ]; then
  ceph osd erasure-code-profile set msr k=2 m=1 crush-root=loligo crush-num-failure-domains=1 crush-osds-per-failure-domain=3
  ceph osd pool create shards 4 4 erasure msr
  pools+=(shards)
fi
exchange before

say "our monitor takes over"
stop_ours
kill -9 "$(cat "$D/run/osd.0.pid")" "$(cat "$D/run/osd.1.pid")"
ceph osd down all
ceph osd getmap -o "$D/osdmap"
ceph mon getmap -o "$D/monmap"
{ ceph auth export; ceph auth get mon.; } >"$D/keys"
in_13 bash "$D/stock.sh" down "$D"
ours mon -i a --mkfs --mon-data "$D/ours" --monmap "$D/monmap" --keyring "$D/keys" --osdmap "$D/osdmap"
start_ours mon -i a --mon-data "$D/ours"
start_our_osds
for osd in 0 1; do in_13 ceph-osd -c "$CEPH_CONF" -i $osd; done
wait_until $((120 * PATIENCE)) "the OSDs do not boot under our monitor" all_are_up
same "$(osdmap 'd["require_osd_release"], len(d["pg_upmap_primaries"])')" "$RELEASE 2"
verify before

say "Ceph's OSDs follow our maps, and compute the same checksums"
stock ceph osd rm-pg-upmap-primary-all
change_primary old
stock ceph osd crush rule create-replicated another default osd
stock ceph osd pool create later 2 2 replicated another --size 2
pools+=(later)
exchange after
if grep "expected crc" "$D"/log/osd.[01].log; then die "an OSD has encoded a map differently"; fi

say "without them, the cluster requires tentacle"
[ "$RELEASE" = tentacle ] || expect_fail 1 "runs $RELEASE" ceph osd require-osd-release tentacle
kill -9 "$(cat "$D/run/osd.0.pid")" "$(cat "$D/run/osd.1.pid")"
ceph osd down 0 1
for osd in 0 1; do ceph osd purge $osd --yes-i-really-mean-it; done
ceph osd require-osd-release tentacle
pools=(new)
exchange last
same "$(ceph versions | json '*d["overall"]')" "$(ceph -v)"
say ok
