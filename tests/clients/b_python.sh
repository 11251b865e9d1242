#!/usr/bin/env bash
# Our librbd in the place of stock's under python3-rbd: the same calls have the same results and errors.
# limit-seconds: 60
# needs-client-lib
. "$(dirname "$0")/lib.sh"
calls() { local P=python$1$$; ceph osd pool create "$P" 8 >/dev/null 2>&1; rbd pool init "$P"
  /usr/bin/python3 "$(dirname "$0")/b_python.py" "$P" | sed "s/$P/POOL/g"; ceph osd pool rm "$P" "$P" --yes-i-really-really-mean-it >/dev/null 2>&1; }
say "stock's"; calls stock >"$T/stock" 2>"$T/said"; grep -q '^again: ImageNotFound' "$T/stock" || die "python3-rbd: $(tail -3 "$T/stock"; head -20 "$T/said")"
say "ours"; LD_LIBRARY_PATH=$CLIENT_LIB calls ours >"$T/ours" 2>"$T/said" || die "$(cat "$T/said")"
# Ours follows Ceph 16. Ceph 18 has one more option, and refuses a read-only image before it looks at its size.
ceph -v | grep -q 'version 16' || sed -i 's/ rbd_qos_exclude_ops=0//; s/^encrypt: ReadOnlyImage EROFS/encrypt: NoSpace ENOSPC/' "$T/stock"
diff "$T/stock" "$T/ours" || die "results differ (< stock, > ours)"
say "ok"
