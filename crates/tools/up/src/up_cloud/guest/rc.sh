#!/bin/sh
# The guest's start: devices, network, metadata, ssh, and the user's script.
echo "tiny: Linux $(uname -r) boots"
mkdir -p /dev/pts; mount -t devpts pts /dev/pts
mount -t tmpfs tmp /tmp
modprobe -a virtio_net virtio_rng button evdev ata_piix sr_mod isofs
acpid
ip link set lo up
ip link set eth0 up && udhcpc -i eth0 -b -t 30 -T 1 -O mtu -s /etc/lease

mkdir /tmp/drive
if mount -r -t iso9660 /dev/sr0 /tmp/drive 2>/dev/null; then
  echo "tiny: metadata come from the config drive"
  cp /tmp/drive/openstack/latest/* /tmp/; umount /tmp/drive
else
  echo "tiny: metadata come from 169.254.169.254"
  fetch() { timeout 20 wget -q -P /tmp http://169.254.169.254/openstack/latest/$1 2>/dev/null; }
  for try in 1 2 3 4 5; do fetch meta_data.json && break; sleep $try; done
  fetch user_data
fi
field() { sed -n "s/.*\"$1\": *\"\([^\"]*\)\".*/\1/p" /tmp/meta_data.json | sed 's/\\n$//'; }
hostname "$(field hostname)"

# A copy of this disk is another server. It gets keys of its own, and runs its own script once.
id=$(field uuid); is_new=
if [ -n "$id" ] && [ "$id" != "$(cat /etc/instance-id 2>/dev/null)" ]; then
  rm -f /etc/dropbear/*
  field data >/root/.ssh/authorized_keys; sync
  echo "$id" >/etc/instance-id; is_new=1
fi
dropbear -R -s
[ -n "$is_new" ] && [ "$(head -c 2 /tmp/user_data 2>/dev/null)" = '#!' ] && sh /tmp/user_data
echo "tiny: $(hostname) is ready; log in as root by ssh"
