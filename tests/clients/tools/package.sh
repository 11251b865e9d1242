#!/usr/bin/env bash
# The package keeps its units beside stock's ceph-mon, whether that ships them in /lib (Debian 12) or /usr/lib (13).
# loligo-only
# limit-seconds: 120
# shellcheck source=tests/clients/lib.sh
[ -n "${OWN_MOUNTS:-}" ] || OWN_MOUNTS=1 exec unshare --mount --propagation private bash "$0"
. "$(dirname "$0")/../lib.sh"

UNIT=systemd/system/ceph-mon@.service
ROOT=$T/root
OURS=$("$LOLIGO" package --uncompressed --out "$T")
mkdir "$T/changes" "$ROOT"
trap 'status=$?; umount -R "$ROOT" "$T/changes" || :; rm -rf --one-file-system "$T"; [ $status = 0 ] || echo "FAILED: $0"' EXIT

# A host without packages, whose programs are this machine's. Nothing that dpkg does there reaches this machine.
new_host() {
  if mountpoint -q "$ROOT"; then umount -R "$ROOT" "$T/changes"; fi
  mount -t tmpfs tmpfs "$T/changes"
  mkdir "$T/changes/upper" "$T/changes/work"
  mount -t overlay overlay -o "lowerdir=/,upperdir=$T/changes/upper,workdir=$T/changes/work" "$ROOT"
  for folder in run var/lib; do mount -t tmpfs tmpfs "$ROOT/$folder"; done
  mount -t proc proc "$ROOT/proc"
  mount --bind /dev "$ROOT/dev"
  mkdir -p "$ROOT"/var/lib/dpkg/{info,updates}
  rm -f "$ROOT"/usr/lib/systemd/system/ceph*
  mount --bind "$T" "$ROOT/tmp"
  on_host --install /tmp/base.deb
}
on_host() { chroot "$ROOT" dpkg --force-depends "$@" >"$T/log" 2>&1 || die "dpkg $*: $(cat "$T/log")"; }
# make_package FILE NAME VERSION PATH
make_package() {
  mkdir -p "$T/$1/DEBIAN" "$(dirname "$T/$1/$4")"
  echo "stock $3" >"$T/$1/$4"
  printf '%s\n' "Package: $2" "Version: $3" "Architecture: all" "Maintainer: none" "Description: one file" >"$T/$1/DEBIAN/control"
  dpkg-deb -Znone --build "$T/$1" "$T/$1.deb" >/dev/null
}
# dpkg removes the link /lib with the last package that names it.
make_package base base-files 1 lib/base
make_package 12 ceph-mon 12 "lib/$UNIT"
make_package 13 ceph-mon 13 "usr/lib/$UNIT"
mv "$OURS" "$T/ours.deb"

for order in "ours 12" "ours 13" "13 ours" "12 ours 13 ours"; do
  say "installed in this order: $order"
  new_host
  for package in $order; do on_host --install "/tmp/$package.deb"; done
  stock="stock $(grep -oE '1[23]' <<<"$order" | tail -n 1)"
  grep -q '^ExecStart=' "$ROOT/usr/lib/$UNIT" || die "the unit is not ours"
  same "$(cat "$ROOT/usr/lib/$UNIT".stock*)" "$stock" "stock's unit"
  on_host --remove loligo
  same "$(cat "$ROOT/usr/lib/$UNIT")" "$stock" "the unit after our removal"
  same "$(chroot "$ROOT" dpkg-divert --list)" "" "diversions"
done
say ok
