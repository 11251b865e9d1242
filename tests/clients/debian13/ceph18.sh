#!/usr/bin/env bash
# Our rados, rbd and cloud on Ceph 18 with the read balancer's primaries, under fio's verify; and `--mkfs` of its map.
# loligo-only
# needs-debian-13
# needs-client-lib
# limit-seconds: 400
# shellcheck source=tests/clients/debian13/lib.sh
. "$(dirname "$0")/lib.sh"

export CEPH_CONF=$D/ceph.conf
port=$(/usr/bin/python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
stop_all() {
  "$LOLIGO" down --dir "$D/c" >/dev/null 2>&1 || :
  in_13 bash "$D/stock.sh" down "$D" || :
  leave_13
}
trap stop_all EXIT
say "$(in_13 ceph --version)"
# It has no manager, whose modules would take longer than all the rest.
sed '/ceph-mgr/d' "$(dirname "$0")/../../bench/stock.sh" >"$D/stock.sh"
in_13 bash "$D/stock.sh" up "$D" "$port" 3
ceph() { in_13 ceph "$@"; }
ceph osd set-require-min-compat-client reef
for pool in p images volumes vms backups; do ceph osd pool create $pool 8 8 --autoscale-mode off; done

primaries() { ceph osd dump -f json | json 'len(d["pg_upmap_primaries"])'; }
# Gives each PG of each pool the last of its OSDs as its primary.
set_primaries() {
  ceph osd getmap -o "$D/map"
  in_13 osdmaptool "$D/map" --test-map-pgs-dump 2>/dev/null |
    sed -nE 's/^([0-9]+\.[0-9a-f]+)\s+\[.*,([0-9]+)\].*/osd pg-upmap-primary \1 \2/p' >"$D/commands"
  ceph <"$D/commands" >/dev/null 2>&1
}
remove_primaries() { sed -E 's/pg-upmap/rm-&/; s/ [0-9]+$//' "$D/commands" | ceph >/dev/null 2>&1; }
set_primaries
same "$(primaries)" 40 "upmapped primaries"

say "rados and rbd"
head -c 9M /dev/urandom >"$D/data"
for n in $(seq 16); do
  timeout 60 "$LOLIGO" rados -p p put "o$n" "$D/data"
  timeout 60 "$LOLIGO" rados -p p get "o$n" - | cmp - "$D/data"
done
timeout 60 "$LOLIGO" rbd import --no-progress "$D/data" p/ours
in_13 rbd export --no-progress p/ours - | cmp - "$D/data"

say "fio on our librbd, while the primaries go and come"
"$LOLIGO" rbd create --size 64M p/load
LD_LIBRARY_PATH=$CLIENT_LIB fio --name=load --ioengine=rbd --pool=p --rbdname=load --clientname=admin --rw=randwrite --bs=16k \
  --iodepth=16 --verify=crc32c --verify_backlog=256 --verify_fatal=1 --time_based --runtime=600 >"$T/fio" &
fio=$!
wait_until $((20 * PATIENCE)) "fio has not loaded our library" grep -q libloligo-client "/proc/$fio/maps"
remove_primaries
same "$(primaries)" 0 "upmapped primaries"
set_primaries
kill -INT $fio
wait $fio || :
if ! grep -q 'err= 0' "$T/fio" || ! grep -q 'READ:' "$T/fio"; then die "fio: $(cat "$T/fio")"; fi

say "the cloud"
"$LOLIGO" up --dir "$D/c" --cloud --fake-hypervisor --ceph-conf "$CEPH_CONF" >/dev/null
volume=$(PYTHONPATH=$(dirname "$0")/.. /usr/bin/python3 -B - "$D" <<'EOF'
import sys
from o_http import IMAGES, Cloud
cloud = Cloud(f"{sys.argv[1]}/c")
image = cloud.ok("POST", IMAGES, {"name": "i", "disk_format": "raw", "container_format": "bare"})["id"]
cloud.ok("PUT", f"{IMAGES}/{image}/file", open(f"{sys.argv[1]}/data", "rb").read())
cloud.ok("POST", cloud.paths["volume"], {"volume": {"name": "v", "size": 1, "imageRef": image}})
volume = cloud.until("volume", "v", "available")["id"]
cloud.ok("POST", cloud.paths["backup"], {"backup": {"name": "b", "volume_id": volume}})
cloud.until("backup", "b", "available")
print(volume)
EOF
)
in_13 rbd export --no-progress "volumes/volume-$volume" - 2>/dev/null | head -c 9M | cmp - "$D/data"
"$LOLIGO" down --dir "$D/c" >/dev/null

say "our monitors take its map with those primaries"
for pid in "$D"/run/osd.*.pid; do kill -9 "$(cat "$pid")"; done
ceph osd down all
mkfs() {
  ceph osd getmap -o "$D/map" 2>/dev/null
  rm -rf "$D/ours"
  "$LOLIGO" mon -i a --mkfs --mon-data "$D/ours" --monmap "$D/monmap" --keyring "$D/keyring" --osdmap "$D/map"
}
mkfs
say ok
