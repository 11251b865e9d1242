#!/usr/bin/env bash
# In each mode of its messenger, Linux's RBD client renews both kinds of tickets inside its session with a monitor.
# With them it then logs in anew at OSDs and monitors, and writes on.
# loligo-only
# needs-kernel
# limit-seconds: 300
# shellcheck source=tests/clients/kernel/lib.sh
. "$(dirname "$0")/lib.sh"
MODES=(legacy crc secure)

up --mons 3
"$LOLIGO" down --dir "$CLUSTER" >/dev/null
# The kernel looks every 10 s whether a ticket is in the last quarter of its time.
sed -i '/^\[global\]/a auth_service_ticket_ttl = 48\nauth_mon_ticket_ttl = 80' "$CEPH_CONF"
up
ceph osd pool create rbd 8 --autoscale-mode off 2>/dev/null
rbd pool init rbd
ceph auth get-or-create client.host mon 'profile rbd' osd 'profile rbd pool=rbd' >/dev/null
boot host rbd

say "one image for each mode"
for mode in "${MODES[@]}"; do
  rbd create "$mode" --size 8M
  guest rbd map "$mode" -o "ms_mode=$mode" >/dev/null
done
clients=$(guest 'cat /sys/bus/rbd/devices/*/client_id')
same "$(sort -u <<<"$clients" | wc -l)" 3 "clients in the kernel"

say "each client renews its AUTH ticket, and its service tickets before and after"
guest "dmesg -c >/dev/null; echo 'format \"got ticket service\" +p' >/sys/kernel/debug/dynamic_debug/control"
has_tickets() { [ "$(guest dmesg | grep -c "got ticket service .* ($1)")" -ge "$2" ]; }
wait_until 240 "new AUTH tickets" has_tickets auth 3
wait_until 240 "new tickets for OSDs" has_tickets osd 9
same "$(guest dmesg | grep -E 'libceph|rbd' | grep -v 'got ticket' || :)" "" "events of the sessions"

say "all daemons are killed: the clients come back under their names, and write"
for pid in "$CLUSTER"/run/*.pid; do kill -9 "$(cat "$pid")"; done
"$LOLIGO" down --dir "$CLUSTER" >/dev/null
up
for n in "${!MODES[@]}"; do
  guest "dd if=/tmp/data of=/dev/rbd$n bs=1M oflag=direct status=none"
  holds_data "${MODES[n]}"
done
same "$(guest 'cat /sys/bus/rbd/devices/*/client_id')" "$clients"
for n in "${!MODES[@]}"; do guest rbd unmap "/dev/rbd$n"; done
kernel_is_content
say ok
