# shellcheck shell=bash
# What the tests of Linux's own clients share: a cluster of their own, and an emulated guest that runs `loligo`.
# Both are in a network namespace of their own.
[ -n "${KERNEL_TEST_NETWORK:-}" ] || KERNEL_TEST_NETWORK=1 exec unshare --net bash "$0" "$@"
# shellcheck source=tests/clients/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

CLUSTER=$T/c
export CEPH_CONF=$CLUSTER/ceph.conf
# The guest, and other processes to end with the test.
STARTED=()
clean_up() {
  local status=$?
  [ $status = 0 ] || { tail -n 25 "$T/console" || :; echo "FAILED: $0 (exit $status)"; }
  [ ${#STARTED[@]} = 0 ] || kill -9 "${STARTED[@]}" || :
  "$LOLIGO" down --dir "$CLUSTER" >/dev/null || :
  rm -rf "$T"
}
trap clean_up EXIT
ceph() { "$LOLIGO" ceph "$@"; }
rbd() { "$LOLIGO" rbd "$@"; }
up() { "$LOLIGO" up --dir "$CLUSTER" --osd-size 1G "$@" >/dev/null; }

ip link set lo up
ip tuntap add guest mode tap
ip address add 192.0.2.1/24 dev guest
ip link set guest up
# The cluster listens on 127.0.0.1 only, so the guest reaches that address through its network card.
echo 1 >/proc/sys/net/ipv4/conf/guest/route_localnet

# More flags for QEMU.
GUEST_FLAGS=()
# boot USER MODULE...: the guest has this user's key, and can load these modules.
boot() {
  local user=$1 root=$T/root version modules
  version=$(ls "$GUEST_KERNEL/lib/modules")
  modules=$root/lib/modules/$version
  mkdir -p "$root"/{bin,dev,etc/ceph,mnt,program,proc,sbin,sys,tmp} "$modules" "$T/program"
  cp "$GUEST_KERNEL/bin/busybox" "$root/bin/"
  ln -s ../bin/busybox "$root/sbin/modprobe"
  modprobe -C /dev/null -d "$GUEST_KERNEL" -S "$version" --show-depends -a \
    virtio_pci virtio_net virtio_blk ext4 crc32c_generic aes_generic cbc ctr gcm ghash-generic "${@:2}" |
    awk '$1 == "insmod" { print $2 }' | sort -u | xargs cp -t "$modules"
  depmod -b "$root" "$version" 2>/dev/null
  ldd "$LOLIGO" | grep -o '/[^ ]*' | xargs cp -L --parents -t "$root"
  { echo '[global]'; grep '^mon host' "$CEPH_CONF"; } >"$root/etc/ceph/ceph.conf"
  ceph auth get "client.$user" >"$root/etc/ceph/keyring" 2>/dev/null
  install /dev/stdin "$root/init" <<END
#!/bin/busybox sh
/bin/busybox --install -s /bin
mount -t devtmpfs dev /dev
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t debugfs debug /sys/kernel/debug
modprobe -a virtio_pci virtio_net virtio_blk ext4 crc32c_generic
mount -t ext4 -o ro /dev/vda /program
echo 1 >/proc/sys/net/ipv4/conf/eth0/route_localnet
ip address add 192.0.2.2/24 dev eth0
ip link set eth0 up
ip route add 127.0.0.1 via 192.0.2.1
head -c 5242880 /dev/urandom >/tmp/data
exec </dev/ttyS1 >/dev/ttyS1 2>&1
stty raw -echo
export CEPH_ARGS='--id $user'
rbd() { /program/loligo rbd "\$@"; }
echo 'status=0'
while read -r line; do
  (set -e; eval "\$line") </dev/null
  echo "status=\$?"
done
END
  (cd "$root" && find . | cpio --create --format=newc --quiet) >"$T/initrd"
  # From a disk the guest reads only those pages of the program that it runs.
  cp "$LOLIGO" "$T/program/loligo"
  mke2fs -q -t ext4 -O ^has_journal -d "$T/program" "$T/disk" 512M >/dev/null
  rm -r "$T/program" "$root"
  mkfifo "$T/shell.in" "$T/shell.out"
  exec {TO_GUEST}<>"$T/shell.in" {FROM_GUEST}<>"$T/shell.out"
  qemu-system-x86_64 -accel tcg -cpu max -m 384 -nodefaults -display none -no-reboot \
    -kernel "$GUEST_KERNEL/boot/vmlinuz-$version" -initrd "$T/initrd" \
    -append 'console=ttyS0 quiet loglevel=5 panic=-1 no_timer_check cryptomgr.notests mitigations=off' \
    -serial "file:$T/console" -serial "pipe:$T/shell" -drive "file=$T/disk,format=raw,if=virtio,readonly=on" \
    -nic tap,ifname=guest,script=no,downscript=no,model=virtio-net-pci "${GUEST_FLAGS[@]}" &
  STARTED+=($!)
  disown
  guest_output
}

guest_output() {
  local line
  while IFS= read -r -t $((60 * PATIENCE)) line <&"$FROM_GUEST"; do
    [[ ! $line =~ ^(.*)status=([0-9]+)$ ]] || { printf %s "${BASH_REMATCH[1]}"; return "${BASH_REMATCH[2]}"; }
    echo "$line"
  done
  die "the guest does not answer"
}
# guest WORD...: runs the words as a line of the guest's shell, and has its output and status.
guest() {
  echo "$*" >&"$TO_GUEST"
  guest_output
}

# holds_data IMAGE: by our own client, the image begins with the guest's /tmp/data.
holds_data() {
  same "$(rbd export --no-progress "$1" - | head -c 5M | md5sum)" "$(guest 'md5sum </tmp/data')" "the bytes of $1"
}
# The kernel has printed no stack trace, and nothing of a peer that breaks the protocol.
kernel_is_content() {
  local complaints='WARNING|Call Trace|corrupt|mismatch|bad |fail.* (auth|decode)|auth.* fail|protocol error|unknown'
  same "$(guest dmesg | grep -E 'ceph|rbd|Call Trace' | grep -E "$complaints" || :)" "" "the kernel's complaints"
}
