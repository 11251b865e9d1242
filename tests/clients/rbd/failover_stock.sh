#!/usr/bin/env bash
# As `failover`, with stock's cluster, `rbd` and `rbd-mirror` at the site b: each failover goes both ways.
# loligo-only
# needs-stock-daemons
# limit-seconds: 1200
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/rbd/sites/lib.sh
. "$(dirname "$0")/sites/lib.sh"
STOCK=$(dirname "$0")/../../bench/stock.sh
STOCK_SITE=b

has_manager() { on b ceph mgr stat | grep -q '"available": true'; }
site_up() {
  if [ "$1" = a ]; then "$LOLIGO" up --dir "$SITES/a" --osds 1 >/dev/null </dev/null; return; fi
  local port; port=$(/usr/bin/python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])')
  "$STOCK" up "$SITES/b" "$port" 1 >"$T/up.log" 2>&1 || die "the stock cluster does not start"
  wait_until 360 "the stock cluster has no manager" has_manager
  on b ceph config set global mon_allow_pool_size_one true
  on b ceph osd pool create m 4 4 --autoscale-mode off 2>/dev/null
  on b ceph osd pool set m size 1 --yes-i-really-mean-it 2>/dev/null
}
site_down() { if [ "$1" = a ]; then "$LOLIGO" down --dir "$SITES/a"; else "$STOCK" down "$SITES/b"; fi >/dev/null 2>&1; }
tool() { if [ "$1" = a ]; then on a "$LOLIGO" rbd "${@:2}"; else on b rbd "${@:2}"; fi; }
daemon() {
  [ "$1" = b ] || exec "$LOLIGO" rbd-mirror --id rbd-mirror.a -k "$T/a.keyring" --interval 1
  exec rbd-mirror -d --id rbd-mirror.a --keyring "$T/b.keyring" --admin-socket "$SITES/b.asok" --debug-rbd-mirror "${DEBUG:-0}"
}

two_sites
planned a b
planned b a
forced a b
forced b a
said_alike a
removed a b
say ok
