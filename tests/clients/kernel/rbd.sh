#!/usr/bin/env bash
# Linux's RBD client maps images by `loligo rbd map`: with its defaults (messenger v1), and in secure mode.
# loligo-only
# needs-kernel
# limit-seconds: 120
# shellcheck source=tests/clients/kernel/lib.sh
. "$(dirname "$0")/lib.sh"

up --mons 1
ceph osd pool create rbd 8 --autoscale-mode off 2>/dev/null
rbd pool init rbd
rbd namespace create rbd/space
rbd create disk --size 8M
rbd create rbd/space/other --size 8M
rbd config image set rbd/space/other rbd_default_map_options ms_mode=secure,queue_depth=7
ceph auth get-or-create client.host mon 'profile rbd' osd 'profile rbd pool=rbd' >/dev/null
boot host rbd

say "with its defaults the kernel maps an image, takes its lock, writes and reads"
same "$(guest rbd map disk)" /dev/rbd0
same "$(guest cut -d"' '" -f2- /sys/bus/rbd/devices/0/config_info)" "name=host,key=client.host rbd disk -"
guest 'dd if=/tmp/data of=/dev/rbd0 bs=1M oflag=direct status=none'
guest 'dd if=/dev/rbd0 bs=1M count=5 iflag=direct status=none | cmp - /tmp/data'
holds_data disk

say "it gives the lock up for a snapshot and a new size, and follows both"
rbd snap create --no-progress disk@before
rbd resize --no-progress disk --size 12M
wait_until 60 "the new size" guest 'grep -qx 24576 /sys/block/rbd0/size'
guest blkdiscard /dev/rbd0
same "$(rbd export --no-progress disk - | tr -d '\0' | wc -c)" 0 "bytes after a discard"
holds_data disk@before

say "an image's own options hold where the command line says nothing"
same "$(guest rbd device map rbd/space/other -o queue_depth=9 --exclusive)" /dev/rbd1
same "$(guest cut -d"' '" -f2 /sys/bus/rbd/devices/1/config_info)" \
  name=host,key=client.host,exclusive,ms_mode=secure,queue_depth=9,_pool_ns=space
guest 'dd if=/tmp/data of=/dev/rbd1 bs=1M oflag=direct status=none'
holds_data rbd/space/other
same "$(guest rbd showmapped | sed 's/ *$//')" "id  pool  namespace  image  snap  device
0   rbd              disk   -     /dev/rbd0
1   rbd   space      other  -     /dev/rbd1"

say "failures are told as by stock; only force unmaps a device that is open"
expect_fail 2 'rbd: map failed: \(2\) No such file' guest rbd map disk@never
expect_fail 22 "rbd: '/dev/vda' is not an rbd device" guest rbd unmap /dev/vda
expect_fail 16 'rbd: unmap failed: \(16\) Device or resource busy' guest 'rbd unmap /dev/rbd0 3</dev/rbd0'
guest 'rbd unmap -o force /dev/rbd0 3</dev/rbd0'
guest rbd unmap rbd/space/other
same "$(guest rbd device list --format json)" "[]"
same "$(rbd status disk)" "Watchers: none"
kernel_is_content
say ok
