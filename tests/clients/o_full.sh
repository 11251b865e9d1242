# Small OSDs of equal and of different sizes are filled to the brim, with kill -9 in between. FULL_ROUNDS=100 is the long form.
# limit-seconds: 5400
# loligo-only
. "$(dirname "$0")/lib.sh"
ROUNDS=${FULL_ROUNDS:-2}
end() { "$LOLIGO" down --dir "$T/c" >/dev/null 2>&1 || true; }
trap 'status=$?; end; [ $status = 0 ] || { echo "FAILED: $0 (exit $status)"; tail -n 5 "$T"/c/log/osd.*.log; }; rm -rf "$T"' EXIT
for sizes in "256M 256M" "384M 256M"; do
  set -- $sizes
  say "two OSDs of $1, one of $2: $ROUNDS times"
  "$LOLIGO" up --dir "$T/c" --osds 2 --osd-size "$1" >/dev/null
  "$LOLIGO" up --dir "$T/c" --osds 3 --osd-size "$2" >/dev/null
  export CEPH_CONF=$T/c/ceph.conf
  ceph osd pool create filled 16 --autoscale-mode off >/dev/null 2>&1; ceph osd pool set filled size 3 >/dev/null 2>&1; ceph osd pool application enable filled rados >/dev/null 2>&1
  if [ "$1" = "$2" ]; then
    say "the ratios decide who is full, and the pool with them"
    has() { ceph health detail 2>/dev/null | grep -q "$1"; }
    head -c 4M /dev/urandom >"$T/f"; rados -p filled put o "$T/f"
    ceph osd set-nearfull-ratio 0.0001 2>/dev/null; wait_until $((20 * PATIENCE)) POOL_NEARFULL has POOL_NEARFULL
    ceph osd set-backfillfull-ratio 0.0002 2>/dev/null; ceph osd set-full-ratio 0.0003 2>/dev/null; wait_until $((20 * PATIENCE)) POOL_FULL has POOL_FULL
    timeout 20 rados -p filled get o - | cmp - "$T/f" || die "read from full OSDs"; timeout 20 rados -p filled rm o --force-full || die "forced rm"
    ceph osd set-full-ratio 0.95 2>/dev/null; ceph osd set-backfillfull-ratio 0.9 2>/dev/null; ceph osd set-nearfull-ratio 0.85 2>/dev/null
    gone() { ! has FULL; }; wait_until $((20 * PATIENCE)) "health is good again" gone
  fi
  /usr/bin/python3 "$(dirname "$0")/../torture/filler.py" "$T/c" "$LOLIGO" "$ROUNDS" || die "see above"
  end; rm -rf "$T/c"
done
