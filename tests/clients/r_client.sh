#!/usr/bin/env bash
# Our client as a Rust library: the examples of crates rados and rbd, which check all that they do.
# needs-example: rados tour
# needs-example: rbd images
# limit-seconds: 300
. "$(dirname "$0")/lib.sh"
P=client$$; for p in $P $P-data; do ceph osd pool create $p 16 >/dev/null 2>&1; ceph osd pool application enable $p rbd >/dev/null 2>&1; done
for example in tour images; do say $example; "$EXAMPLES/$example" $P $P-data; done
for p in $P $P-data; do ceph osd pool rm $p $p --yes-i-really-really-mean-it >/dev/null 2>&1; done
say "ok"
