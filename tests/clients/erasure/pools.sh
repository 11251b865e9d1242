#!/usr/bin/env bash
# A 2+2 pool serves objects and an image to stock's clients and ours: whole, with a shard down, and after recovery.
# loligo-only
# shellcheck source=tests/clients/erasure/support/lib.sh
. "$(dirname "$0")/support/lib.sh"
rados() { timeout $((30 * PATIENCE)) /usr/bin/rados -p coded "$@"; }
rbd() { timeout $((30 * PATIENCE)) /usr/bin/rbd --no-progress "$@"; }
holds() { rados get "$1" - | cmp - "$T/$1" || die "$1 is not read as it was written"; }
image_holds() { rbd export "$1" - | cmp - "$T/$2" || die "$1 is not read as it was written"; }

cluster_up --osds 4
coded_pool coded 1 k=2 m=2
header_pool
read -r PG PRIMARY SECOND _ < <(ceph osd map coded any -f json | jq -r '[.pgid, .up[]] | join(" ")')
head -c 3000001 /dev/urandom >"$T/large"
head -c 100 /dev/urandom >"$T/small"

say "without overwrites an object is replaced, or appended to in whole stripes"
rados put small "$T/small"
expect_fail 0 "rounded to 1007616" our rados -p coded -b 1000000 append large "$T/large"
holds small
holds large
expect_fail 1 "not supported" rados append large "$T/small"
expect_fail 1 "not supported" rados setomapval small key value
expect_fail 22 "allow_ec_overwrites true" our rbd create disk --size 4M --data-pool coded

say "with them it holds the data of an image"
allow_overwrites coded
expect_fail 95 "with --data-pool coded" our rbd create coded/disk --size 4M
our rbd import --no-progress --object-size 1M --data-pool coded "$T/large" disk
rbd snap create disk@before
image_holds disk large

say "reads and writes go round a primary that is down"
stop_osds KILL "$PRIMARY"
same "$(ceph osd map coded any | grep -o 'up (\[NONE')" "up ([NONE" "the hole in the up set"
holds large
timeout $((60 * PATIENCE)) fio --name=load --ioengine=rbd --pool=rbd --rbdname=disk --rw=randwrite --bsrange=512-20k --size=2m \
  --iodepth=8 --verify=crc32c --verify_fatal=1 --verify_state_save=0 >"$T/fio" 2>&1 || die "fio: $(tail "$T/fio")"
our rbd export --no-progress disk "$T/written"
expect_fail 16 "unsafe to stop" ceph osd ok-to-stop "$SECOND"

say "the shard is recovered, and then needed"
same "$(store "$PRIMARY" --op list-pgs | grep "^$PG")" "${PG}s0"
expect_fail 1 "this OSD has ${PG}s0" store "$PRIMARY" --op info --pgid "$PG"
store "$PRIMARY" --pgid "${PG}s0" small get-bytes - | cmp - "$T/small"
start_osds "$PRIMARY"
wait_for_clean
scrub_pool coded
stop_osds TERM "$SECOND"
image_holds disk written
image_holds disk@before large
holds large
say ok
