#!/usr/bin/env bash
# Linux's CephFS client, in each mode of its messenger, with stock's MDS on our monitors and OSDs.
# loligo-only
# needs-kernel
# needs-stock-mds
# limit-seconds: 240
# shellcheck source=tests/clients/kernel/support/lib.sh
. "$(dirname "$0")/support/lib.sh"

boot_with_fs ceph-mds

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
