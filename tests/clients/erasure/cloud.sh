#!/usr/bin/env bash
# A cloud keeps its images, volumes and backups in erasure coded pools, and a volume moves there with its type. An image
# in use moves by `rbd migration`.
# loligo-only
# shellcheck source=tests/clients/erasure/support/lib.sh
. "$(dirname "$0")/support/lib.sh"

expect_fail 1 "4\+2 needs 6 OSDs" "$LOLIGO" up --dir "$D" --cloud --fake-hypervisor --erasure-code 4+2
cluster_up --osds 3 --cloud --fake-hypervisor --erasure-code 2+1
cluster_up --cloud --erasure-code 2+1
ceph osd pool create plain 4 --autoscale-mode off 2>/dev/null
ceph auth get-or-create client.plain mon 'profile rbd' osd 'profile rbd pool=plain, profile rbd-read-only pool=images' >"$T/keyring"
add_backend() { our cloud backend add plain --pool plain --user plain --keyring "$T/keyring" --dir "$D/cloud"; }
expect_fail 0 "needs osd 'allow rx pool=images.data'" add_backend
PYTHONPATH=$(dirname "$0")/..:$(dirname "$0")/../cloud/support${PYTHONPATH:+:$PYTHONPATH} python cloud.py "$D"

say "an image moves to a data pool, and is written meanwhile"
head -c 9M /dev/urandom >"$T/disk"
our rbd import --no-progress "$T/disk" plain/disk
our rbd snap create --no-progress plain/disk@before
our rbd migration prepare plain/disk plain/disk --data-pool volumes.data
timeout $((60 * PATIENCE)) fio --name=load --ioengine=rbd --pool=plain --rbdname=disk --rw=randwrite --size=9m --iodepth=4 \
  --verify=crc32c --verify_fatal=1 --verify_state_save=0 >"$T/fio" 2>&1 &
our rbd migration execute --no-progress plain/disk
wait $! || die "fio: $(tail "$T/fio")"
our rbd migration commit --no-progress plain/disk
same "$(rbd info plain/disk --format json | jq -r .data_pool)" volumes.data
rbd export --no-progress plain/disk@before - | cmp - "$T/disk"
say ok
