#!/usr/bin/env bash
# OSDs on LUKS with sectors of 4096 bytes, one on the device and one in ext4, take fio's writes at offsets of 512.
# loligo-only
# needs-kernel
# limit-seconds: 900
# shellcheck source=tests/clients/kernel/lib.sh
. "$(dirname "$0")/lib.sh"

up --mons 1 --osds 1
GUEST_FLAGS=(-m 1024)
for disk in raw ext4; do
  truncate -s 400M "$T/$disk"
  echo -n secret | cryptsetup luksFormat --batch-mode --type luks2 --sector-size 4096 --pbkdf pbkdf2 \
    --pbkdf-force-iterations 1000 --key-file - "$T/$disk"
  GUEST_FLAGS+=(-drive "file=$T/$disk,format=raw,if=virtio,cache=unsafe")
done
for program in cryptsetup mke2fs; do
  install -D "$(command -v $program)" "$T/root/tools/$program"
  ldd "$T/root/tools/$program" | grep -o '/[^ ]*' | xargs cp -L --parents -t "$T/root"
done
boot admin dm-crypt xts ecb algif_skcipher

guest 'modprobe -a dm-crypt xts ecb algif_skcipher; mkdir -p /run/cryptsetup /osd/1 /osd/2'
for each in "vdb raw" "vdc ext4"; do
  guest "echo -n secret | DM_DISABLE_UDEV=1 /tools/cryptsetup open --key-file - /dev/$each"
done
same "$(guest cat /sys/block/dm-0/queue/dma_alignment)" 4095 "the alignment of memory that dm-crypt demands"
guest 'dd if=/dev/zero of=/dev/mapper/raw bs=1M count=1 conv=fsync status=none; ln -s /dev/mapper/raw /osd/1/block'
guest '/tools/mke2fs -q -t ext4 -b 4096 /dev/mapper/ext4; mount /dev/mapper/ext4 /osd/2'
# The guest's OSDs reach each other, and 127.0.0.1 stays the host's.
guest 'ip link set lo up; ip address del 127.0.0.1/8 dev lo'

FSID=$(ceph fsid)
for id in 1 2; do
  uuid=$(cat /proc/sys/kernel/random/uuid)
  key=$(ceph-authtool --gen-print-key)
  echo "{\"cephx_secret\": \"$key\"}" | ceph osd new "$uuid" $id -i - >/dev/null
  guest "printf '[osd.$id]\\nkey = $key\\n' >/osd/$id/keyring"
  osd="CEPH_ARGS= /program/loligo osd -i $id --fsid $FSID --osd-data /osd/$id --log-file /tmp/osd.$id.log --admin-socket="
  guest "$osd --mkfs --osd-uuid $uuid --osd-journal-size 16 --bluestore-block-size 256M"
  guest "$osd --public-addr 192.0.2.2 --osd-memory-target 256M" \
    --crush-location root=default,host=guest --osd-crush-initial-weight 0.001
done
ceph osd pool create rbd 4 --autoscale-mode off --size 3 2>/dev/null
ceph osd pool set rbd min_size 2 2>/dev/null
is_clean() { ceph pg stat | grep -qE '^4 pgs: 4 active\+clean;'; }
wait_until $((120 * PATIENCE)) "the pool is not clean" is_clean
rbd pool init rbd
rbd create disk --size 16M --object-size 1M

# Blocks of over 64 KiB pass the journal by, and each lies 512 bytes further from a page's start than the one before.
run_fio() {
  timeout --signal=KILL $((30 * PATIENCE)) fio --thread --name=luks --ioengine=rbd --pool=rbd --rbdname=disk --rw=write --offset=512 \
    --bs=$((256 * 1024 + 512)) --size=12M --iodepth=4 --verify=crc32c --verify_fatal=1 --verify_state_save=0 "$@" >"$T/fio" 2>&1 ||
    die "fio: $(cat "$T/fio"; guest 'tail -n 3 /tmp/osd.*.log')"
  grep -q "READ: " "$T/fio" || die "fio has verified nothing: $(cat "$T/fio")"
}
export CEPH_ARGS=--rbd-cache=false

say "fio writes and verifies, with both encrypted OSDs as replicas"
starts() { ceph osd dump -f json | json '[(o["up"], o["up_from"]) for o in d["osds"]]'; }
leads() { ceph pg ls -f json | json "all(p['acting_primary'] == $1 for p in d['pg_stats'])" | grep -q True; }
# lead ID: the OSD becomes the primary of all PGs.
lead() {
  for id in 0 1 2; do ceph osd primary-affinity $id $((id == $1)) 2>/dev/null; done
  wait_until $((120 * PATIENCE)) "osd.$1 does not lead" leads "$1"
}
lead 0
before=$(starts)
run_fio

for primary in 1 2; do
  say "fio verifies what osd.$primary has on its disk"
  lead $primary
  guest 'echo 3 >/proc/sys/vm/drop_caches'
  run_fio --verify_only
done
same "$(starts)" "$before" "OSDs' starts"
say ok
