#!/usr/bin/env bash
# Linux 6.12 with our MDS: an idmapped mount creates files for the mapped user, and root_squash holds for cached files.
# loligo-only
# needs-kernel
# needs-stock-mds
# downloads
# limit-seconds: 400
# shellcheck disable=SC2016 # the guest expands them
here=$(realpath "$(dirname "$0")")

# Debian 12's default kernel has neither. This runs before the script leaves the network.
export GUEST_KERNEL=${DOWNLOADS:-$here/../../../target/tools}/linux-6.12
[ -e "$GUEST_KERNEL/unpacked" ] || (
  set -e
  rm -rf "$GUEST_KERNEL"; mkdir -p "$GUEST_KERNEL"; cd "$GUEST_KERNEL"
  apt-get -qq download "$(apt-cache depends linux-image-6.12-cloud-amd64 | sed -n 's/^ *Depends: //p')" busybox-static
  for deb in *.deb; do dpkg-deb --extract "$deb" .; rm "$deb"; done
  [ -d lib/modules ] || ln -s usr/lib lib
  depmod -b . "$(ls lib/modules)"
  touch unpacked
)
# shellcheck source=tests/clients/kernel/support/lib.sh
. "$here/support/lib.sh"

cc -o "$T/idmap" "$here/support/idmap.c"
boot_with_fs "$LOLIGO" mds
ceph config set mds mds_idmapped_mounts true
is_offering() { ceph tell "mds.$1" config get mds_idmapped_mounts | grep -q true; }
for name in a b; do wait_until $((20 * PATIENCE)) "mds.$name has the option" is_offering $name; done
/usr/bin/python3 -c "import cephfs
fs = cephfs.LibCephFS(conffile='$CEPH_CONF'); fs.mount()
fd = fs.open('/idmap', 'w', 0o755); fs.write(fd, open('$T/idmap', 'rb').read(), 0); fs.close(fd); fs.shutdown()"
mount_fs v2 ,ms_mode=crc,noshare /x

say "root of an idmapped mount creates inodes of user 1000, also after a failover"
guest 'mkdir /x/home /mapped; chown 1000:1000 /x/home; /x/idmap /x/home /mapped "1000 0 1"'
guest 'cd /mapped; echo text >file; mkdir dir; mkfifo fifo; ln -s file link; mkdir .snap/s; mv file dir'
ceph mds fail a 2>/dev/null
wait_until $((60 * PATIENCE)) "mds.b takes over" is_active b
guest 'touch /mapped/later'
owners() { guest "cd $1; stat -c %u:%g dir dir/file fifo link later" | uniq; }
same "$(owners /mapped) $(owners /x/home)" "0:0 1000:1000"

say "root_squash"
ceph fs authorize files client.squashed /home rw root_squash >/dev/null
monitor=$(grep -o 'v1:[0-9.:]*' "$CEPH_CONF" | head -n 1)
guest "mkdir /y; mount -t ceph ${monitor#*:}:/home /y -o noshare,name=squashed,secret=$(ceph auth get-key client.squashed)"
guest 'echo user:x:1000:1000::/:/bin/sh >/etc/passwd; chmod 755 / /etc'
guest 'su user -c "echo user >/y/own; echo more >>/y/own; chmod 640 /y/own"; cat /y/own >/dev/null'
for change in 'echo root >>/y/own' 'chown 0:0 /y/own' 'chmod 4755 /y/own' 'touch /y/own' 'truncate -s 99 /y/own'; do
  expect_fail 1 "Permission denied" guest "$change"
done
guest 'umount /y'
same "$(guest 'stat -c "%u %a" /x/home/own; cat /x/home/own')" $'1000 640\nuser\nmore'
kernel_is_content
say ok
