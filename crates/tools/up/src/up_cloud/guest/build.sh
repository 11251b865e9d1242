# Builds disk.raw of the unpacked packages in kernel/ and busybox/. Nothing is mounted.
# The disk has two partitions: FAT with syslinux, the kernel and an initramfs; and ext4 with the root.
set -eu
umask 022
export MTOOLS_SKIP_CHECK=1
# Debian 13 has these below usr, and compresses its modules.
for package in kernel/lib busybox/bin; do [ -e $package ] || mv "${package%/*}/usr/${package#*/}" $package; done
version=$(ls kernel/lib/modules)
mv kernel/boot/vmlinuz-* vmlinuz
depmod -b kernel "$version"

# system FOLDER MODULE...: busybox, and these modules with all that they need.
system() {
  to=$1; shift
  mkdir -p $to/bin $to/dev $to/proc $to/sys $to/mnt "$to/lib/modules/$version"
  cp busybox/bin/busybox $to/bin/
  ln -s busybox $to/bin/sh
  modprobe -C /dev/null -d kernel -S "$version" --show-depends -a "$@" >modules
  cp $(sed -n 's/^insmod .*\(kernel\/lib\/modules\)/\1/p' modules | sort -u) "$to/lib/modules/$version/"
  find $to -name '*.ko.xz' -exec busybox/bin/busybox unxz {} +
  depmod -b $to "$version" 2>/dev/null
}

system first virtio_pci virtio_blk ext4
install init first/init
(cd first && find . | cpio -o -H newc --quiet) >initrd

system root virtio_net virtio_rng button evdev ata_piix sr_mod isofs
mkdir -p root/etc/dropbear root/etc/acpi/PWRF root/root/.ssh root/tmp root/var/run root/var/log
install rc lease root/etc/
cp /usr/sbin/dropbear root/bin/
cp -L --parents $(ldd /usr/sbin/dropbear | grep -o '/[^ ]*') root/
echo 'root:*:0:0::/root:/bin/sh' >root/etc/passwd
echo 'root:x:0:' >root/etc/group
printf '#!/bin/sh\npoweroff\n' | install /dev/stdin root/etc/acpi/PWRF/00000080
ln -s busybox root/bin/init
cat >root/etc/inittab <<END
::sysinit:/bin/busybox --install -s /bin
::once:/etc/rc
tty1::askfirst:-/bin/sh
::shutdown:/bin/umount -a -r
END

cat >syslinux.cfg <<END
DEFAULT tiny
LABEL tiny
KERNEL vmlinuz
INITRD initrd
APPEND console=ttyS0 quiet panic=5 no_timer_check cryptomgr.notests
END
truncate -s 64M disk.raw
printf 'start=1M, size=23M, type=e, bootable\nstart=24M, type=83\n' | sfdisk -q --no-tell-kernel disk.raw
mkfs.fat -F 16 --offset 2048 disk.raw $((23 << 10))
mcopy -i disk.raw@@1M vmlinuz initrd syslinux.cfg ::
syslinux --install --offset $((1 << 20)) disk.raw
dd if=/usr/lib/syslinux/mbr/mbr.bin of=disk.raw conv=notrunc status=none
mkfs.ext4 -q -F -d root -E offset=$((24 << 20)) disk.raw 40M
