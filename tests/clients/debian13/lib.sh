# shellcheck shell=bash
# Debian 13 in a folder, for scripts that say `needs-debian-13`. It has this machine's kernel and network.
[ -n "${OWN_MOUNTS:-}" ] || OWN_MOUNTS=1 exec unshare --mount --propagation private bash "$0"
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"

# Sockets lie below it, so its path must be short. Debian 13 sees it at the same path.
D=$(mktemp -d /tmp/debian.XXXXXX)
ROOT=$T/root
mkdir "$T/changes" "$ROOT"
mount -t tmpfs changes "$T/changes"
mkdir "$T/changes/upper" "$T/changes/work"
mount -t overlay root -o "lowerdir=$DEBIAN_13,upperdir=$T/changes/upper,workdir=$T/changes/work" "$ROOT"
share() { mkdir -p "$ROOT$1"; mount --rbind "$1" "$ROOT$1"; }
for folder in /dev /proc /sys "$D"; do share "$folder"; done
cp /etc/resolv.conf /etc/hosts "$ROOT/etc"
printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$ROOT/usr/sbin/policy-rc.d"

in_13() { env -u TMPDIR PATH=/usr/sbin:/usr/bin chroot "$ROOT" "$@"; }
# The mounts go first: nothing of this machine may be removed through them.
leave_13() { umount -Rl "$ROOT" "$T/changes" && rm -rf "$T" "$D"; }
trap leave_13 EXIT
