#!/usr/bin/env bash
# The autoscaler grows a new pool and shrinks it again, while our client watches, notifies, lists and reads.
# loligo-only
# limit-seconds: 400
# shellcheck source=tests/clients/mon/support/lib.sh
. "$(dirname "$0")/support/lib.sh"
cluster_up --osds 4
our ceph osd pool create p 4 2>/dev/null
our rbd pool init p
head -c 4M /dev/urandom >"$T/image"
our rbd import --no-progress --object-size 16K "$T/image" p/image
echo | our rados -p p put watched -
listed=$(our rados -p p ls | sort)

# The watcher ends with its input, which is this script's descriptor 3.
exec 3> >("$LOLIGO" rados -p p watch watched >"$T/watch" 2>&1)
wait_until $((60 * PATIENCE)) "nobody watches" grep -qs "press enter" "$T/watch"

has_pgs() {
  our rados -p p notify watched hello | grep -q '^reply client' || die "the watcher does not reply: $(tail -n 3 "$T/watch")"
  same "$(our rados -p p ls | sort)" "$listed" "the listing"
  our rbd export --no-progress p/image - | cmp - "$T/image" || die "the image has changed"
  our ceph osd pool ls detail | grep -q "pg_num $1 pgp_num $1 autoscale_mode on" &&
    our ceph pg stat | grep -q "^$1 pgs: $1 active+clean;"
}

say "a new pool grows to 32 PGs"
our ceph config set mgr mgr/pg_autoscaler/sleep_interval 1
wait_until $((120 * PATIENCE)) "the pool does not grow" has_pgs 32

say "with a lower minimum it shrinks"
our ceph osd pool set p pg_num_min 4 2>/dev/null
wait_until $((120 * PATIENCE)) "the pool does not shrink" has_pgs 4
our ceph progress | grep -q 'Complete.*PG autoscaler decreasing pool 1 PGs from 32 to 4' || die "$(our ceph progress)"
! grep ERROR "$T/watch" || die "the watch was lost"
exec 3>&-
wait
say ok
