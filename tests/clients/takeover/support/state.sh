# shellcheck shell=bash
# What the monitors keep besides their maps, and a client that must never notice their replacement.
# shellcheck source=tests/clients/takeover/support/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

# Some of it is in tables of the monitors' RocksDB, and some only in its log.
fill_state() {
  local host
  ceph config set osd/host:h2/class:ssd osd_max_backfills 7
  ceph config set client.app rbd_cache false
  ceph config set global an_option_of_nobody 'two words' --force
  ceph config-key set removed early
  ceph auth get-or-create client.removed mon 'allow r' >/dev/null
  ceph osd blocklist add 192.0.2.7:0/1 86400
  for host in "${HOSTS[@]}"; do ceph tell "mon.$host" compact; done

  head -c 60000 /dev/urandom >"$D/binary"
  ceph config-key set binary -i "$D/binary"
  ceph config-key rm removed
  ceph auth rm client.removed
  ceph auth get-or-create client.app mon 'profile rbd' osd 'profile rbd pool=vms' >/dev/null
}

show_state() {
  ceph config dump -f json | json '*sorted((o["section"], o["mask"], o["name"], o["value"]) for o in d), sep="\n"' |
    grep 'osd_max_backfills\|rbd_cache\|an_option_of_nobody'
  ceph config-key get binary | stdin_sum binary
  ceph config-key ls | json '"removed" in d'
  ceph auth ls -f json | json '[e for e in d["auth_dump"] if e["entity"] in ("client.app", "client.removed")]'
  ceph osd blocklist ls 2>/dev/null | grep -o '192.0.2.7:0/1'
}

# client_start [POOL]
client_start() {
  cp "$SUPPORT/client.py" "$D"
  echo 0 >"$D/rounds"
  env -u TMPDIR chroot "$T/ceph" timeout 1200 /usr/bin/python3 "$D/client.py" "$D" "$@" &
  client_pid=$!
  BACKGROUND+=($!)
  client_goes_on
}
has_passed() {
  kill -0 "$client_pid" || die "the client has ended"
  [ "$(cat "$D/rounds")" -gt "$1" ]
}
client_goes_on() { wait_until $((180 * PATIENCE)) "the client hangs" has_passed $(($(cat "$D/rounds") + 2)); }
client_stop() {
  client_goes_on
  touch "$D/stop"
  wait "$client_pid" || die "the client has failed"
  same "$(ceph config-key get rounds 2>/dev/null)" "$(cat "$D/rounds")" "the client's last write"
}
