# What the scripts about CephFS share: a file system, its daemons, and mounts of ceph-fuse. All of them end with the script.
# `MDS=stock` runs a script against stock's MDS. Without CEPH_CONF, as when run by hand, it makes a cluster of its own.
# shellcheck shell=bash
# shellcheck source=tests/clients/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"
LOLIGO=${LOLIGO:-$(dirname "${BASH_SOURCE[0]}")/../../../target/debug/loligo}
MDS=${MDS:-loligo}
FS=cephfs
# Keeps the tools that a script fetches.
export DOWNLOADS=${DOWNLOADS:-$(realpath "$(dirname "${BASH_SOURCE[0]}")/../../..")/target/tools}
# Process ids, by the daemon's name and by the mount point.
declare -A MDS_PID=() CLIENT_PID=()

# Ours starts in a hundredth of the time. `command ceph` is stock's.
ceph() { "$LOLIGO" ceph "$@"; }

fs_down() {
  local status=$? point pid; set +e
  if [ $status != 0 ]; then
    tail -n 20 "$T"/mds.*/{out,log} "$T"/c/log/mds.* "$T"/*.fuse.log 2>/dev/null
    timeout 10 "$LOLIGO" ceph health detail; timeout 10 "$LOLIGO" ceph mds stat
    echo "FAILED: $0 (exit $status)"
  fi
  for pid in "${CLIENT_PID[@]}" "${MDS_PID[@]}"; do kill -9 "$pid" 2>/dev/null; done
  for point in "${!CLIENT_PID[@]}"; do umount -l "$point" 2>/dev/null; done
  [ ! -d "$T/c" ] || "$LOLIGO" down --dir "$T/c" >/dev/null 2>&1
  [ -n "${KEEP:-}" ] || rm -rf --one-file-system "$T"
}
trap fs_down EXIT

# await SECONDS WHAT cmd...: until the command succeeds, asked ten times a second.
await() {
  local end=$((SECONDS + $1 * PATIENCE))
  until "${@:3}"; do
    [ $SECONDS -lt $end ] || die "not within $(($1 * PATIENCE)) s: $2"
    sleep 0.1
  done
}

# cluster_up [FLAG...]: a cluster of the script's own, by `loligo up` with these flags.
cluster_up() {
  "$LOLIGO" up --dir "$T/c" --osd-size 4G "$@" >"$T/up.out" 2>&1 || die "loligo up: $(tail -n 5 "$T/up.out")"
  export CEPH_CONF=$T/c/ceph.conf
}

# fs_up: the file system $FS on the pools `meta` and `data`, without a daemon.
fs_up() {
  local pool
  [ -n "${CEPH_CONF:-}" ] || cluster_up --osds "${OSDS:-1}"
  for pool in meta data; do ceph osd pool create $pool 8 --autoscale-mode off 2>/dev/null; done
  ceph fs new $FS meta data 2>/dev/null
}

# mds_start NAME [loligo|stock] [FLAG...]: starts a daemon, and waits until it is in the map. Its log is $T/mds.NAME/log.
mds_start() {
  local name=$1 home=$T/mds.$1 program=("$LOLIGO" mds) before
  [ "${2:-$MDS}" = loligo ] || program=(ceph-mds)
  mkdir -p "$home"
  ceph auth get-or-create "mds.$name" mon 'profile mds' mgr 'profile mds' osd 'allow rwx' mds 'allow *' >"$home/keyring"
  before=$(mds_gid "$name")
  "${program[@]}" -f -i "$name" --keyring "$home/keyring" --mds-data "$home" --log-file "$home/log" \
    --pid-file "$home/pid" --admin-socket "$home/asok" "${@:3}" >>"$home/out" 2>&1 &
  MDS_PID[$name]=$!
  disown
  await 30 "mds.$name is in the map" mds_has_booted "$name" "$before"
}
# The JSON of all daemons in the map, one after the other.
mds_infos() { ceph fs dump -f json 2>/dev/null | jq '.standbys[], .filesystems[].mdsmap.info[]'; }
mds_gid() { mds_infos | jq --arg name "$1" 'select(.name == $name).gid'; }
# mds_has_booted NAME GID: it is in the map, with another global id than this.
mds_has_booted() { local gid; gid=$(mds_gid "$1"); [ -n "$gid" ] && [ "$gid" != "$2" ]; }
# mds_is NAME STATE, such as `up:standby-replay`.
mds_is() { [ "$(mds_infos | jq -r --arg name "$1" 'select(.name == $name).state')" = "$2" ]; }
# The name of the daemon that is active now; nothing during a failover.
mds_active() { mds_infos | jq -r 'select(.state == "up:active").name'; }
await_active() { await 60 "mds.$1 is active" mds_is "$1" up:active; }
is_gone() { [ ! -e "/proc/$1" ] || grep -qs '^State:.Z' "/proc/$1/status"; }
# mds_kill NAME [SIGNAL]: ends a daemon, by default with SIGKILL.
mds_kill() {
  kill "-${2:-KILL}" "${MDS_PID[$1]}"
  await 30 "mds.$1 ends" is_gone "${MDS_PID[$1]}"
  unset "MDS_PID[$1]"
}

# fs_mount DIR [FLAG...]: mounts with ceph-fuse at a new folder in $T. Its log is DIR.fuse.log, its admin socket DIR.asok.
fs_mount() {
  mkdir -p "$1"
  ceph-fuse -f --log-file "$1.fuse.log" --admin-socket "$1.asok" "${@:2}" "$1" >"$1.out" 2>&1 &
  CLIENT_PID[$1]=$!
  disown
  await 30 "ceph-fuse mounts $1" is_mounted "$1"
}
is_mounted() {
  ! is_gone "${CLIENT_PID[$1]}" || die "ceph-fuse: $(cat "$1.out")"
  grep -q " $1 fuse" /proc/mounts
}
fs_umount() {
  # ceph-fuse remounts to drop the kernel's names, and the mount is busy meanwhile.
  await 10 "$1 is unmounted" umount "$1"
  await 30 "the client of $1 ends" is_gone "${CLIENT_PID[$1]}"
  unset "CLIENT_PID[$1]"
}
# The names, kinds, modes, link counts and checksums of all below a folder.
tree_sums() {
  (cd "$1" && find . -mindepth 1 -printf '%p %y %m %n %l\n' | sort && find . -type f -print0 | sort -z | xargs -0r sha256sum)
}
