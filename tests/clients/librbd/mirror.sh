#!/usr/bin/env bash
# Stock's python3-rbd gets the same from the mirroring functions of our librbd as from stock's.
# needs-client-lib
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"

for pool in stock ours; do ceph osd pool create $pool 2 2>/dev/null; rbd pool init $pool; done
/usr/bin/python3 "$(dirname "$0")/mirror.py" stock >"$T/stock" 2>/dev/null
LD_LIBRARY_PATH=$CLIENT_LIB /usr/bin/python3 "$(dirname "$0")/mirror.py" ours >"$T/ours"
diff "$T/stock" "$T/ours"
say ok
