# shellcheck shell=bash
# Ceph's C++ suites. The script runs once for each of RELEASES, with that release's programs behind `in_root`.
if [ -z "${RELEASE:-}" ]; then
  status=0
  for release in ${RELEASES:-20 18}; do
    root=CEPH_$release
    RELEASE=$release DEBIAN_13=${!root} bash "$0" || status=1
  done
  exit $status
fi
# shellcheck source=tests/clients/debian13/lib.sh
. "$(dirname "$0")/../debian13/lib.sh"

ceph() { "$LOLIGO" ceph "$@"; }
# Most cases make a pool of their own.
ceph config set global osd_pool_default_pg_num 4

# libcephfs's cases expect refusals that root does not get.
TESTER=1000:1000
cp "$(dirname "$0")"/{compare.py,gtest.py,reasons.toml} "$D"
ceph auth get client.admin >"$D/keyring" 2>/dev/null
printf '%s\n' '[global]' "$(grep '^mon host' "$CEPH_CONF")" "keyring = $D/keyring" >"$D/ceph.conf"
chown -R $TESTER "$D"

in_root() { env -u TMPDIR PATH=/usr/sbin:/usr/bin CEPH_CONF="$D/ceph.conf" chroot --userspec=$TESTER "$ROOT" env -C "$D" "$@"; }
# compare PROGRAM...: their names lack the prefix `ceph_test_`.
compare() { in_root python3 compare.py "$RELEASE" "$@"; }
