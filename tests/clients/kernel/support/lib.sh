# shellcheck shell=bash
# What the tests of Linux's CephFS client share: the file system `files`, its daemons, and mounts in the guest.
# shellcheck source=tests/clients/kernel/lib.sh
. "$(dirname "$0")/lib.sh"

declare -A MDS_PID=()
# start_mds NAME PROGRAM...
start_mds() {
  mkdir -p "$T/$1"
  ceph auth get-or-create "mds.$1" mon 'profile mds' mgr 'profile mds' osd 'allow rwx' mds 'allow *' >"$T/$1/keyring"
  "${@:2}" --foreground --id "$1" --keyring "$T/$1/keyring" --mds-data "$T/$1" --log-file "$T/$1/log" \
    --admin-socket "$T/$1/asok" --mds-cache-memory-limit 134217728 >"$T/$1/out" 2>&1 &
  # shellcheck disable=SC2034 # for the scripts
  MDS_PID[$1]=$!
  STARTED+=($!)
  disown
}
is_active() { ceph mds stat | grep -q "0=$1=up:active"; }

# boot_with_fs PROGRAM...: a cluster whose daemon `a` is active and `b` stands by, and the guest with its key in $KEY.
boot_with_fs() {
  local pool
  up --mons 1
  for pool in meta data; do ceph osd pool create $pool 8 --autoscale-mode off 2>/dev/null; done
  ceph fs new files meta data 2>/dev/null
  start_mds a "$@"
  wait_until $((60 * PATIENCE)) "mds.a serves" is_active a
  start_mds b "$@"
  ceph fs authorize files client.host / rwps >/dev/null
  KEY=$(ceph auth get-key client.host)
  boot host ceph
}

# mount_fs v1|v2 OPTIONS [FOLDER]
mount_fs() {
  local monitor
  monitor=$(grep -o "$1:[0-9.:]*" "$CEPH_CONF" | head -n 1)
  guest "mkdir -p ${3:-/mnt}; mount -t ceph ${monitor#*:}:/ ${3:-/mnt} -o name=host,secret=$KEY$2"
}
