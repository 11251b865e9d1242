#!/bin/sh
# The initramfs: mounts the disk's root, and goes on there.
busybox mount -t proc proc /proc
mount -t devtmpfs dev /dev
modprobe -a virtio_pci virtio_blk ext4
until [ -b /dev/vda2 ]; do sleep 0.1; done
mount -t ext4 /dev/vda2 /mnt
mount --move /dev /mnt/dev
mount -t proc proc /mnt/proc
mount -t sysfs sys /mnt/sys
exec switch_root /mnt /bin/init
