#!/usr/bin/env bash
# The stock `openstack`, `cinder` and `glance` clients with our image and volume services: files that go in and out, volumes by copy-on-write, snapshots, backups, and what lies in RBD afterwards.
# limit-seconds: 400
# needs-openstack
. "$(dirname "$0")/lib.sh"
HERE=$(cd "$(dirname "$0")" && pwd)
cloud_up
same "$(ceph auth get client.cinder 2>/dev/null | grep -o 'allow [a-z]* pool=images')" "allow rx pool=images" "the article's caps"
# A file with a hole, and an end that is no whole object. (Its first bytes must show no format by chance.)
truncate -s 1K "$T/file"; head -c 3M /dev/urandom >>"$T/file"; truncate -s 17M "$T/file"; head -c 1000001 /dev/urandom >>"$T/file"
/usr/bin/python3 -B "$HERE/o_disks.py" "$T/c" "$T"
say "formats and hostile files"
/usr/bin/python3 -B "$HERE/o_files.py" "$T/c" "$T"
say "stalled uploads, and ranges"
/usr/bin/python3 -B "$HERE/cloud/transfers.py" "$T/c"
say "nothing is left in RBD"
cloud_left_nothing
say "ok"
