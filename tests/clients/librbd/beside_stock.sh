#!/usr/bin/env bash
# Stock's librbd and ours work on the same images at once, with random operations, kills and freezes.
# MINUTES (30) and SEED choose the run. A seed fixes the draws, but not the timing, on which later draws depend.
# LIBRARIES="stock stock" or "ours ours" shows whose fault a failure is. Two of stock's may hang each other.
# needs-client-lib
# limit-seconds: 2700
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"

ceph osd pool create beside 4 2>/dev/null
ceph osd pool set beside size 2 2>/dev/null
rbd pool init beside

read -ra libraries <<<"${LIBRARIES:-stock ours}"
/usr/bin/python3 -B -u "$(dirname "$0")/beside_stock.py" --pool beside --logs "$T" \
  --minutes "${MINUTES:-30}" --seed "${SEED:-$RANDOM}" --libraries "${libraries[@]}"
say ok
