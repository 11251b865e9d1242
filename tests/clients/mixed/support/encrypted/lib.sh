# shellcheck shell=bash
# A monitor in the folder D, and an emulated host with its only OSD. That is encrypted, and has its index on a
# second disk. Scripts source kernel/lib.sh and lib.sh first.
#
# The host has Debian's kernel, cryptsetup and disk tools. Two scripts stand in for udev and systemd.

DISKS=(data flash)

install_tools() {
  local program
  for program in blkid cryptsetup mkfs.ext4 partx sfdisk wipefs; do
    install -D "$(command -v $program)" "$T/root/tools/$program"
    ldd "$T/root/tools/$program" | grep -o '/[^ ]*' | xargs cp -L --parents -t "$T/root"
  done
  ln -s /program/loligo "$T/root/tools/ceph-osd"
  ln -s /program/loligo "$T/root/tools/ceph-volume"
  # `ceph-volume` makes a store with the program where the package has it.
  mkdir -p "$T/root/usr/bin"
  ln -s /program/loligo "$T/root/usr/bin/loligo"

  install /dev/stdin "$T/root/tools/udevadm" <<'END'
#!/bin/sh
for part in /dev/vd?[0-9]; do
  [ ! -e "$part" ] || ln -sf "$part" "/dev/disk/by-partuuid/$(/tools/partx --raw --noheadings --output=UUID "$part")"
done
END
  # It runs the two commands of ceph-osd@.service.
  install /dev/stdin "$T/root/tools/systemctl" <<'END'
#!/bin/sh
[ "$*" = "restart ceph-osd@0.service" ] || exit 0
/tools/ceph-volume prestart 0 || exit
/tools/ceph-osd -f --id 0 --setuser ceph --setgroup ceph >>/var/log/ceph/osd.out 2>&1 &
echo $! >/run/osd.pid
END
}

# boot_host: its /var/lib/loligo/osds has the files of $D/host.
boot_host() {
  local disk
  install_tools
  mkdir -p "$T"/root/{etc,run/ceph,run/cryptsetup,var/lib/ceph/{bootstrap-osd,osd},var/lib/loligo,var/log/ceph}
  cp -r "$D/host" "$T/root/var/lib/loligo/osds"
  ln -s ../run "$T/root/var/run"
  printf 'root:x:0:0::/:\nceph:x:64045:64045::/:\n' >"$T/root/etc/passwd"
  printf 'root:x:0:\nceph:x:64045:\n' >"$T/root/etc/group"

  GUEST_FLAGS=(-m 1024)
  for disk in "${DISKS[@]}"; do
    GUEST_FLAGS+=(-drive "file=$T/$disk.raw,format=raw,if=virtio,cache=unsafe")
  done
  boot admin dm-crypt xts ecb algif_skcipher

  # The host finds the passphrase by the lockbox alone.
  guest 'rm /etc/ceph/keyring'
  guest "printf 'fsid = $(ceph fsid)\\npublic addr = 192.0.2.2\\n' >>/etc/ceph/ceph.conf"
  guest "printf 'osd memory target = 256M\\nosd journal size = 16\\nbluestore block db size = 16M\\n' >>/etc/ceph/ceph.conf"
  guest 'hostname saved; chown ceph:ceph /run/ceph /var/log/ceph; mkdir -p /dev/disk/by-partuuid'
  guest 'ip link set lo up; ip address del 127.0.0.1/8 dev lo'
  guest 'modprobe -a dm-crypt xts ecb algif_skcipher; /tools/udevadm settle'
}

# on_host WORD...: runs a line with the host's tools.
on_host() { guest "export PATH=/tools:/bin DM_DISABLE_UDEV=1; unset CEPH_ARGS; $*"; }

osd_pid() { guest 'cat /run/osd.pid'; }

is_osd_up() {
  guest "kill -0 $(osd_pid)" || die "the OSD has ended: $(guest 'tail -n 20 /var/log/ceph/*')"
  [ "$(ceph osd dump -f json | jq '.osds[0].up')" = 1 ]
}

start_osd() {
  on_host 'systemctl restart ceph-osd@0.service'
  soon "the OSD is up" is_osd_up
}

# stop_osd SIGNAL
stop_osd() {
  local pid
  pid=$(osd_pid)
  guest "kill -$1 $pid; while grep -qs '^State:.[^ZX]' /proc/$pid/task/*/status; do sleep 0.2; done"
  ceph osd down 0 2>/dev/null
}

cut_power() {
  kill -9 "${STARTED[@]}"
  soon "the host is off" has_ended "${STARTED[0]}"
  STARTED=()
  rm "$T"/shell.{in,out} "$T/disk"
}

# packed_disks pack|unpack: between $T/NAME.raw and $D/NAME, with the passphrase that the monitors have.
packed_disks() {
  local disk uuid
  uuid=$(ceph osd dump -f json | jq -r '.osds[0].uuid')
  ceph config-key get "dm-crypt/osd/$uuid/luks" -o "$T/passphrase" 2>/dev/null
  for disk in "${DISKS[@]}"; do python packed_disk.py "$1" "$T/$disk.raw" "$D/$disk" "$T/passphrase"; done
}
