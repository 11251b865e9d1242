#!/usr/bin/env bash
# Linux's RBD client writes to an erasure coded data pool, and follows the primary to another shard.
# loligo-only
# needs-kernel
# shellcheck source=tests/clients/kernel/lib.sh
. "$(dirname "$0")/../kernel/lib.sh"

up --osds 3
ceph osd pool create rbd 8 --autoscale-mode off 2>/dev/null
ceph osd erasure-code-profile set coded k=2 m=1 crush-failure-domain=osd
ceph osd pool create coded 8 8 erasure coded --autoscale-mode off 2>/dev/null
ceph osd pool set coded allow_ec_overwrites true 2>/dev/null
rbd pool init rbd
rbd create disk --size 8M --object-size 256K --data-pool coded
ceph auth get-or-create client.host mon 'profile rbd' osd 'profile rbd pool=rbd, profile rbd pool=coded' >/dev/null
boot host rbd

say "writes that are no whole chunks"
same "$(guest rbd map disk)" /dev/rbd0
guest 'dd if=/tmp/data of=/dev/rbd0 bs=81920 oflag=direct status=none'
guest 'dd if=/tmp/data of=/dev/rbd0 bs=1536 count=40 oflag=direct status=none'
holds_data disk
rbd snap create --no-progress disk@before

say "without an OSD it reads, discards and writes"
kill -9 "$(cat "$CLUSTER/run/osd.0.pid")"
guest 'dd if=/dev/rbd0 bs=1M count=5 iflag=direct status=none | cmp - /tmp/data'
guest blkdiscard /dev/rbd0
same "$(rbd export --no-progress disk - | tr -d '\0' | wc -c)" 0 "bytes after a discard"
guest 'dd if=/tmp/data of=/dev/rbd0 bs=1M oflag=direct status=none'
holds_data disk
holds_data disk@before
guest rbd unmap /dev/rbd0
kernel_is_content
say ok
