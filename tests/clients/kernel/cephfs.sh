#!/usr/bin/env bash
# Linux's CephFS client, in each mode of its messenger, with stock's MDS on our monitors and OSDs.
# loligo-only
# needs-kernel
# needs-stock-mds
# limit-seconds: 240
# shellcheck source=tests/clients/kernel/lib.sh
. "$(dirname "$0")/lib.sh"

# start_mds NAME
start_mds() {
  mkdir "$T/$1"
  ceph auth get-or-create "mds.$1" mon 'profile mds' mgr 'profile mds' osd 'allow rwx' mds 'allow *' >"$T/$1/keyring"
  ceph-mds --foreground --id "$1" --keyring "$T/$1/keyring" --mds-data "$T/$1" --log-file "$T/$1/log" \
    --admin-socket "$T/$1/asok" --mds-cache-memory-limit 134217728 >"$T/$1/out" 2>&1 &
  STARTED+=($!)
  disown
}
is_active() { ceph mds stat | grep -q "0=$1=up:active"; }
# mount_fs v1|v2 OPTIONS
mount_fs() {
  local monitor
  monitor=$(grep -o "$1:[0-9.:]*" "$CEPH_CONF" | head -n 1)
  guest mount -t ceph "${monitor#*:}:/" /mnt -o "name=host,secret=$KEY$2"
}

up --mons 1
for pool in meta data; do ceph osd pool create $pool 8 --autoscale-mode off 2>/dev/null; done
ceph fs new files meta data 2>/dev/null
start_mds a
wait_until $((60 * PATIENCE)) "mds.a serves" is_active a
start_mds b
ceph fs authorize files client.host / rws >/dev/null
KEY=$(ceph auth get-key client.host)
boot host ceph

say "with its defaults: files, a snapshot, the cluster's size"
mount_fs v1 ""
guest 'mkdir /mnt/d; cp /tmp/data /mnt/d/legacy; echo old >/mnt/d/text; sync; mkdir /mnt/d/.snap/s; echo new >/mnt/d/text'
inode=$(guest stat -c %i /mnt/d/legacy)
[ "$(guest stat -f -c %b /mnt)" -gt 0 ] || die "statfs shows no blocks"
guest umount /mnt
object=$(printf %x.00000001 "$inode")
same "$("$LOLIGO" rados -p data get "$object" - | md5sum)" "$(guest 'tail -c 1048576 /tmp/data | md5sum')" "$object"

for mode in crc secure legacy; do
  say "$mode, by the file system's name: what others wrote is there"
  mount_fs "$([ $mode = legacy ] && echo v1 || echo v2)" ",ms_mode=$mode,mds_namespace=files"
  guest "for file in /mnt/d/[cls]*; do cmp /tmp/data \$file; done; cp /tmp/data /mnt/d/$mode"
  same "$(guest cat /mnt/d/.snap/s/text /mnt/d/text)" $'old\nnew'
  [ $mode = legacy ] || guest umount /mnt
done

say "the mount follows to another MDS"
ceph mds fail a 2>/dev/null
wait_until $((60 * PATIENCE)) "mds.b takes over" is_active b
guest 'truncate -s 3 /mnt/d/crc; mv /mnt/d/secure /mnt/moved; sync; echo 3 >/proc/sys/vm/drop_caches'
guest 'cmp /tmp/data /mnt/moved; head -c 3 /tmp/data | cmp - /mnt/d/crc; umount /mnt'
kernel_is_content
say ok
