#!/usr/bin/env bash
# Linux's NFS client writes and keeps its lock while the host that serves dies, hangs, loses its link, and stops.
# The two hosts are network namespaces. The guest has a second client, in namespaces of its own.
# loligo-only
# needs-kernel
# needs-debian: nfs-ganesha nfs-ganesha-ceph python3-cephfs gcc libc6-dev
# limit-seconds: 900
# shellcheck source=tests/clients/kernel/lib.sh
. "$(dirname "$0")/../kernel/lib.sh"

ADDRESS=192.0.2.100
declare -A HOST=() DAEMON=()
on() { nsenter --net --target "${HOST[$1]}" "${@:2}"; }
await() { wait_until $((2 * $1 * PATIENCE)) "$2 ($(tail -n 15 "$T"/?.log))" "${@:3}"; }

# Clients reach the hosts by the bridge `front`, and the hosts reach the storage by `back`.
ip address flush dev guest
ip tuntap add second mode tap
ip link add front up type bridge
ip link add back up type bridge
for tap in guest second; do ip link set $tap master front up; done
ip address add 192.0.2.1/24 dev front
ip address add 198.51.100.1/24 dev back

has_own_network() { [ "$(readlink "/proc/$1/ns/net")" != "$(readlink /proc/self/ns/net)" ]; }
# add_host NAME NUMBER
add_host() {
  local bridge
  unshare --net sleep infinity &
  HOST[$1]=$!
  STARTED+=($!)
  disown
  wait_until 20 "$1 has a network" has_own_network "${HOST[$1]}"

  for bridge in front back; do
    ip link add "$bridge-$1" master $bridge up type veth peer name $bridge netns "${HOST[$1]}"
    on "$1" ip link set $bridge up
  done
  on "$1" ip link set lo up
  on "$1" ip address add "192.0.2.$2/24" dev front
  on "$1" ip address add "198.51.100.$2/24" dev back
}

# As in the package's unit, the daemon is not root, and has two capabilities.
start() {
  local caps=+net_admin,+net_raw
  nsenter --net --target "${HOST[$1]}" setpriv --reuid nobody --regid nogroup --clear-groups --no-new-privs \
    --inh-caps $caps --ambient-caps $caps "$LOLIGO" nfs serve shares --host "$1" --state-dir "$T/hosts/$1" \
    --conf /dev/null --mon-host "$MONITORS" --name client.nfs-server.shares --keyring "$T/hosts/keyring" 2>>"$T/$1.log" &
  DAEMON[$1]=$!
  STARTED+=($!)
  disown
}

roles() { ceph nfs cluster info shares | jq -r '.shares | "\(.backend[0].hostname) \(.standby | join(","))"'; }
has_roles() { [ "$(roles)" = "$*" ]; }
has_address() { on "$1" ip -brief address | grep -qF $ADDRESS/; }
is_gone() { [ ! -e "/proc/$1" ] || grep -qs '^State:.Z' "/proc/$1/status"; }
sessions() { "$LOLIGO" rados -p .nfs -N shares get loligo-lease - | jq -r '.sessions[]'; }

add_host a 11
add_host b 12
up --osds 1 --fs --address 198.51.100.1
ceph nfs cluster create shares --ingress --virtual-ip $ADDRESS/24
ceph nfs export create cephfs shares /data cephfs --client_addr 192.0.2.0/24 >/dev/null
MONITORS=$(sed -n 's/^mon host = //p' "$CEPH_CONF")
chmod 711 "$T"
install -d -o nobody "$T/hosts"
ceph auth get client.nfs-server.shares 2>/dev/null | install -o nobody /dev/stdin "$T/hosts/keyring"
start a
await 30 "a serves" has_address a
start b
await 30 "b stands by" has_roles a b

while sleep 0.2; do
  if has_address a && has_address b && has_address a; then date >>"$T/twice"; fi
done &
STARTED+=($!)
disown

mkdir "$T/program"
gcc -static -O -o "$T/program/locked" "$(dirname "$0")/support/locked.c"
# Each writer notes the time of each success. `stream` holds the lock, and commits only each eighth write.
cat >"$T/program/writer" <<'END'
n=0
while [ ! -e /tmp/stop ] && n=$((n + 1)); do
  case $1-$((n % 8)) in
    stream-0) seq ${n}000 ${n}999 | dd conv=fsync status=none >&3 ;;
    stream-*) seq ${n}000 ${n}999 >&3 ;;
    files-*) echo $n >/mnt/files/$n ;;
  esac
  cut -d' ' -f1 /proc/uptime >>/tmp/$1.times
  usleep 200000
done
dd conv=fsync status=none </dev/null >&3
echo $n >/tmp/$1.count
END
GUEST_FLAGS=(-nic "tap,ifname=second,script=no,downscript=no,model=virtio-net-pci,mac=52:54:00:00:00:02")
say "the guest boots"
boot admin nfsv4
say "both clients mount"

mount_at() { echo "mount -t nfs4 -o vers=4.2,addr=$ADDRESS,clientaddr=$2 $ADDRESS:/data $1"; }
guest "modprobe nfsv4; hostname first; $(mount_at /mnt 192.0.2.2); mkdir /mnt/files /second"
guest 'unshare -n -u sleep 9999 >/dev/null 2>&1 & echo $! >/tmp/second'
SECOND="nsenter -n -u -t $(guest cat /tmp/second)"
guest "until $SECOND ip link | grep -c eth | grep -qx 0; do usleep 100000; done; ip link set eth1 netns \$(cat /tmp/second)"
guest "$SECOND sh -c 'hostname second; ip address add 192.0.2.3/24 dev eth1; ip link set eth1 up; $(mount_at /second 192.0.2.3)'"
second_locks() { guest "$SECOND /program/locked /second/stream true"; }

guest 'touch /tmp/stream.times /tmp/files.times'
guest '/program/locked /mnt/stream sh -e /program/writer stream >/tmp/errors 2>&1 &'
guest 'sh -e /program/writer files 3>/tmp/unused >>/tmp/errors 2>&1 &'

successes() { guest "wc -l </tmp/$1.times"; }
has_more() { [ "$(successes "$1")" -gt "$2" ] || { same "$(guest cat /tmp/errors)" "" "the writers' errors"; false; }; }
await_writes() {
  local writer
  for writer in stream files; do await 150 "$writer goes on" has_more $writer $(($(successes $writer) + 10)); done
}
# pause WRITER: its longest since the last call, in seconds.
pause() {
  guest "cat /tmp/$1.times" | tail -n "+$(cat "$T/$1.seen" 2>/dev/null || echo 1)" |
    awk 'NR > 1 && $1 - last > max { max = $1 - last } { last = $1 } END { printf "%.0f", max }'
  successes "$1" >"$T/$1.seen"
}

# survives NEXT WHAT COMMAND...: after the command, the host NEXT serves, and the lock holds.
survives() {
  local session former
  former=$(sessions)
  [ -n "$former" ] || die "the lease names no session"

  "${@:3}"
  await 30 "$1 takes the address" has_address "$1"
  await_writes
  say "$2: writes paused for $(pause stream) s, new files for $(pause files) s"

  expect_fail 75 'flock' second_locks
  for session in $former; do ceph osd blocklist ls 2>/dev/null | grep -qF "$session" || die "$session is not fenced"; done
}

dies() {
  ip link set "front-$1" down
  ip link set "back-$1" down
  kill -9 "${DAEMON[$1]}" "$(cat "$T/hosts/$1/ganesha.pid")"
}
hangs() {
  kill -STOP "${DAEMON[$1]}"
  await 30 "the kernel ends Ganesha" is_gone "$(cat "$T/hosts/$1/ganesha.pid")"
}

await_writes
expect_fail 75 'flock' second_locks
pause stream >/dev/null
pause files >/dev/null

survives b "a dies" dies a
ip link set front-a up
ip link set back-a up
start a
await 60 "a stands by" has_roles b a

survives a "b's daemon hangs" hangs b
start b
await 60 "b stands by" has_roles a b

survives b "a loses its link to the clients" ip link set front-a down
ip link set front-a up
await 60 "a stands by" has_roles b a

survives a "b's daemon is stopped" kill "${DAEMON[b]}"
[ ! -e "$T/twice" ] || die "both hosts had the address: $(cat "$T/twice")"

say "all that was written is in the file system, and the lock goes with its holder"
guest 'touch /tmp/stop'
await 30 "the writers end" guest 'test -s /tmp/stream.count -a -s /tmp/files.count'
same "$(guest cat /tmp/errors)" "" "the writers' errors"
/usr/bin/python3 - "$(guest cat /tmp/stream.count)" "$(guest cat /tmp/files.count)" <<'END'
import sys
import cephfs

blocks, files = map(int, sys.argv[1:])
with cephfs.LibCephFS(conffile="") as fs:
    def read(path):
        return fs.read(fs.open(path, "r"), 0, 64 << 20).decode()

    assert read("/stream") == "".join(f"{n}\n" for n in range(1000, 1000 * blocks + 1000))
    assert all(read(f"/files/{n}") == f"{n}\n" for n in range(1, files + 1))
print(f"{blocks} blocks and {files} files are right")
END
await 10 "the second client gets the lock" second_locks
same "$(guest dmesg | grep -iE 'lost [0-9]+ lock|Call Trace' || :)" "" "the kernel's complaints"

say "an open file loses its access with its client"
guest "$SECOND sh -c 'exec 3>/second/open; until [ -e /tmp/go ]; do usleep 100000; done;" \
  "echo late | dd conv=fsync >&3; echo \$? >/tmp/late' >/dev/null 2>&1 &"
await 10 "the file is open" guest 'ls /mnt | grep -q open'
ceph nfs export info shares /data | jq '.clients[0].addresses = ["192.0.2.2"]' | ceph nfs export apply shares -i -
guest 'touch /tmp/go'
await 60 "the late write ends" guest 'test -s /tmp/late'
same "$(guest 'cat /tmp/late; wc -c </mnt/open' | xargs)" "1 0" "the late write's status, and the file's size"

ceph nfs export rm shares /data
expect_fail 1 'Stale file handle' guest 'touch /mnt/after'
say ok
