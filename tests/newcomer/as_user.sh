#!/usr/bin/env bash
# as_user.sh [--offline] COMMAND...: root runs a command as a made-up ordinary user, in the clone.
#
# The user has what a new account on Debian has: subordinate ids, /dev/net/tun, a closed home, and no sbin in its
# PATH. It owns the clone and cargo's folder, through overlays at their own paths, so that cargo builds nothing
# again. All this exists only in a private mount namespace. What the user writes is dropped, unless the command fails.
# --offline leaves only a loopback device. Nothing may build in the clone meanwhile.
set -euo pipefail

NAME=newcomer
USER_ID=61000
# Another number than the user's, so that a mix-up of the two shows.
GROUP_ID=61001

if [ -z "${AS_USER_WORK:-}" ]; then
  namespaces=(--mount)
  if [ "${1:-}" = --offline ]; then
    namespaces+=(--net)
    shift
  fi

  if [ $# = 0 ] || [ $EUID != 0 ]; then
    echo "usage, as root: $0 [--offline] COMMAND..." >&2
    exit 2
  fi

  work=$(mktemp -d /var/tmp/as-user.XXXXXX)
  status=0
  AS_USER_WORK=$work unshare "${namespaces[@]}" bash "$0" "$@" || status=$?
  if [ $status = 0 ]; then
    rm -rf "$work"
  else
    echo "what $NAME wrote in the clone is in $work/clone/upper" >&2
  fi
  exit $status
fi

work=$AS_USER_WORK
clone=$(realpath "$(dirname "$0")/../..")
cargo_home=${CARGO_HOME:-$HOME/.cargo}
rustup_home=${RUSTUP_HOME:-$HOME/.rustup}

if [ "$(readlink /proc/self/ns/net)" != "$(readlink /proc/$PPID/ns/net)" ]; then
  ip link set lo up
fi

# A tmpfs, since /var/tmp may not allow devices.
mkdir "$work/private"
mount -t tmpfs private "$work/private"
cd "$work/private"

{ echo "$NAME:x:$USER_ID:$GROUP_ID::$HOME:/bin/bash"; cat /etc/passwd; } >passwd
{ echo "$NAME:x:$GROUP_ID:"; cat /etc/group; } >group
echo "$NAME:100000:65536" >subuid
echo "$NAME:200000:65536" >subgid
for file in passwd group subuid subgid; do
  chmod 644 $file
  mount --bind $file /etc/$file
done

mknod -m 666 tun c 10 200
mount --bind tun /dev/net/tun

# The new home will cover root's.
install -d -m 700 -o $USER_ID -g $GROUP_ID home

# mount_point FOLDER: where to mount what the user shall find at that path.
mount_point() {
  local path=$1
  if [[ $path = "$HOME"/* ]]; then
    path=$PWD/home${path#"$HOME"}
    (umask 022; mkdir -p "$path")
  fi
  echo "$path"
}

# lend NAME FOLDER: makes the user the owner of a folder. The new owners are a layer in memory, for which metacopy
# copies no data. What the user writes is a layer on disk.
lend() {
  mkdir -p "$1"/{owners,work,merged} "$work/$1"/{upper,work}
  mount -t overlay -o "metacopy=on,lowerdir=$2,upperdir=$1/owners,workdir=$1/work" overlay "$1/merged"
  # Other jobs may remove files meanwhile.
  chown -fhR $USER_ID:$GROUP_ID "$1/merged" || :
  umount "$1/merged"

  chown $USER_ID:$GROUP_ID "$work/$1/upper"
  mount -t overlay -o "metacopy=on,lowerdir=$1/owners:$2,upperdir=$work/$1/upper,workdir=$work/$1/work" \
    overlay "$(mount_point "$2")"
}

lend clone "$clone"
if [ -d "$cargo_home" ]; then
  lend cargo "$cargo_home"
fi
if [ -d "$rustup_home" ]; then
  mount --bind -o ro "$rustup_home" "$(mount_point "$rustup_home")"
fi
mount --rbind home "$HOME"

cd "$clone"
exec setpriv --reuid $USER_ID --regid $GROUP_ID --clear-groups \
  env -u AS_USER_WORK USER=$NAME LOGNAME=$NAME PATH="$cargo_home/bin:/usr/local/bin:/usr/bin:/bin" "$@"
