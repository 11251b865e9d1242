# shellcheck shell=bash
# A cloud with three backends, for scripts that have sourced ../lib.sh and say `needs-stock-daemons`.
#
# | backend and type | cluster            | pool    | user          |
# | ceph             | loligo's, in $D    | volumes | client.cinder |
# | fast             | the same           | fast    | client.fast   |
# | stock            | stock's, in $STOCK | far     | client.far    |

# Sockets lie below these folders, so their paths must be short.
D=$(mktemp -d /tmp/cloud.XXXXXX)
STOCK=$(mktemp -d /tmp/stock.XXXXXX)

# own COMMAND..., stock COMMAND...: as the administrator of that cluster.
own() { CEPH_CONF=$D/ceph.conf "$@"; }
stock() { CEPH_CONF=$STOCK/ceph.conf "$@"; }
backend() { "$LOLIGO" cloud backend "$@" --dir "$D/cloud"; }

# A monitor, a manager and one OSD, at $STOCK_ADDRESS or on loopback.
stock_up() {
  local fsid v1 v2 monitor ip=${STOCK_ADDRESS:-127.0.0.1}
  fsid=$(cat /proc/sys/kernel/random/uuid)
  read -r v2 v1 < <(/usr/bin/python3 -c 'import socket; s = [socket.create_server(("127.0.0.1", 0)) for _ in "ab"]; print(*[x.getsockname()[1] for x in s])')
  monitor="[v2:$ip:$v2,v1:$ip:$v1]"
  mkdir -p "$STOCK"/{mon,mgr/x}
  cat >"$STOCK/ceph.conf" <<EOF
[global]
fsid = $fsid
mon host = $monitor
keyring = $STOCK/\$name.keyring,$STOCK/keyring
public addr = $ip
cluster addr = $ip
run dir = $STOCK
crash dir = $STOCK
osd crush chooseleaf type = 0
osd pool default size = 1
osd pool default pg autoscale mode = off
mon data avail crit = 1
paxos propose interval = 0.05
[mon]
mon data = $STOCK/mon/\$id
log file = $STOCK/\$name.log
pid file = $STOCK/\$name.pid
mgr initial modules = ""
[mgr]
mgr data = $STOCK/mgr/\$id
log file = $STOCK/\$name.log
pid file = $STOCK/\$name.pid
EOF
  ceph-authtool --create-keyring "$STOCK/keyring" --gen-key -n mon. --cap mon 'allow *' >/dev/null
  ceph-authtool "$STOCK/keyring" --gen-key -n client.admin --cap mon 'allow *' --cap osd 'allow *' --cap mgr 'allow *' >/dev/null
  ceph-authtool "$STOCK/keyring" --gen-key -n mgr.x --cap mon 'allow profile mgr' --cap osd 'allow *' >/dev/null
  monmaptool --create --fsid "$fsid" --addv a "$monitor" "$STOCK/monmap" >/dev/null
  stock ceph-mon --mkfs -i a --monmap "$STOCK/monmap" --keyring "$STOCK/keyring"
  stock ceph-mon -i a
  stock ceph-mgr -i x
  stock stock_osds "$STOCK" 0
}

# make_pool own|stock NAME [CAPS]: a pool, and a user of the same name with its keyring in $T.
make_pool() {
  "$1" "$LOLIGO" ceph osd pool create "$2" 8 2>/dev/null
  "$1" "$LOLIGO" ceph auth get-or-create "client.$2" mon 'profile rbd' osd "profile rbd pool=$2${3:+, $3}" >"$T/$2.keyring"
}

make_types() {
  PYTHONPATH=$(dirname "${BASH_SOURCE[0]}")/.. /usr/bin/python3 -B - "$D" "$@" <<'EOF'
import sys
from o_http import Cloud
cloud = Cloud(sys.argv[1])
for name in sys.argv[2:]:
    body = {"volume_type": {"name": name, "extra_specs": {"volume_backend_name": name}}}
    cloud.ok("POST", f"/volume/v3/{cloud.project}/types", body)
EOF
}

# backends_up [FLAGS OF `loligo up`]: all goes with the script. The output of `up` is in $T/up.
backends_up() {
  trap backends_down EXIT
  unset CEPH_CONF
  stock_up &
  "$LOLIGO" up --dir "$D" --osds 1 --osd-size 4G --cloud "$@" >"$T/up"
  wait $!
  make_pool own fast 'profile rbd-read-only pool=images'
  make_pool stock far
  backend add fast --pool fast --user fast --keyring "$T/fast.keyring" >/dev/null 2>"$T/warnings" || die "$(cat "$T/warnings")"
  wait_until $((60 * PATIENCE)) "stock's OSD is not up" stock timeout 20 "$LOLIGO" rados -p far ls
  backend add stock --pool far --user far --ceph-conf "$STOCK/ceph.conf" --keyring "$T/far.keyring" >/dev/null 2>"$T/warnings" || die "$(cat "$T/warnings")"
  make_types ceph fast stock
}

backends_down() {
  local status=$? file
  set +e
  [ $status = 0 ] || { tail -n 20 "$D"/log/{cloud,agent}*.log; echo "FAILED: $0 (exit $status)"; }
  "$LOLIGO" down --dir "$D" >/dev/null 2>&1
  for file in "$STOCK"/*.pid; do [ -s "$file" ] && kill -9 "$(cat "$file")"; done
  rm -rf "$T" "$D" "$STOCK" "${GUEST_LIB:-}"
}
