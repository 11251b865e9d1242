#!/usr/bin/env bash
# pjdfstest on ceph-fuse, with our MDS and then with stock's: ours must pass each test that stock's passes.
# loligo-only
# needs-stock-mds
# downloads
# limit-seconds: 600

# The namespace of a job that starts meanwhile would copy the mounts, and keep ceph-fuse from ending.
[ -n "${HAS_MOUNTS:-}" ] || HAS_MOUNTS=1 exec unshare --mount bash "$0"
# shellcheck source=tests/clients/fs/lib.sh
. "$(dirname "$0")/lib.sh"
PJDFSTEST=$DOWNLOADS/pjdfstest-0.2.2/bin/pjdfstest
if [ ! -x "$PJDFSTEST" ]; then
  apt-get -qq -o DPkg::Lock::Timeout=600 install --no-install-recommends libacl1-dev >/dev/null
  cargo install --quiet --locked --debug --root "${PJDFSTEST%/bin/pjdfstest}" pjdfstest@0.2.2
fi
cat >"$T/pjdfstest.toml" <<'TOML'
[features]
posix_fallocate = {}
rename_ctime = {}
utime_now = {}
utimensat = {}
[settings]
# Longer than a tick of the kernel's clock.
naptime = 0.02
allow_remount = false
expected_failures = []
[dummy_auth]
entries = [["daemon", "daemon"], ["bin", "bin"]]
TOML
# The tests become those users.
chmod 755 "$T"

# judge loligo|stock: leaves the names of the tests that passed in $T/KIND.passed.
judge() {
  mds_start "$1" "$1"; await_active "$1"
  fs_mount "$T/mnt" --fuse-default-permissions=true
  NO_COLOR=1 "$PJDFSTEST" -c "$T/pjdfstest.toml" -p "$T/mnt" -s "$T" >"$T/$1.txt" 2>&1 || true
  say "$1: $(grep '^Summary' "$T/$1.txt" || tail -n 5 "$T/$1.txt")"
  awk '$2 == "ok" { print $1 }' "$T/$1.txt" | sort >"$T/$1.passed"
  fs_umount "$T/mnt"
  mds_kill "$1"; ceph mds fail "$1" 2>/dev/null
}

fs_up
judge loligo
judge stock
[ "$(wc -l <"$T/stock.passed")" -gt 300 ] || die "too few pass with stock's MDS: $(tail -n 20 "$T/stock.txt")"
comm -13 "$T/loligo.passed" "$T/stock.passed" >"$T/missed"
[ ! -s "$T/missed" ] || die "these pass only with stock's MDS: $(grep -A 3 -wFf "$T/missed" "$T/loligo.txt")"
say ok
