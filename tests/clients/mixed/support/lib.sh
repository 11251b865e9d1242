# shellcheck shell=bash
# What the scripts share that run several programs on one folder of `loligo up`. They set D to that folder.

SUPPORT=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
RECORDS=${RECORDS:-$SUPPORT/../../../releases}
# For the harness: the recorders of releases run without xtask.
export PYTHONPATH=$SUPPORT/../../..${PYTHONPATH:+:$PYTHONPATH}

python() { PYTHONPATH="$SUPPORT/../..:$PYTHONPATH" /usr/bin/python3 -B "$SUPPORT/$1" "${@:2}"; }

# soon WHAT COMMAND...: waits until the command succeeds.
soon() {
  local end=$((SECONDS + 60 * PATIENCE))
  until "${@:2}"; do
    ((SECONDS < end)) || die "in vain: waiting until $1"
    sleep 0.1
  done
}

# A process has ended when its last thread has: until then it holds its store.
has_ended() { ! grep -qs '^State:.[^ZX]' /proc/"$1"/task/*/status; }

# stop SIGNAL DAEMON...
stop() {
  local daemon pid
  for daemon in "${@:2}"; do
    pid=$(cat "$D/run/$daemon.pid")
    kill "-$1" "$pid"
    soon "$daemon has ended" has_ended "$pid"
  done
}

# superblock_levels ID: the format levels in both superblocks of an OSD.
superblock_levels() {
  local at
  for at in 8 4104; do od -An -tu2 -j "$at" -N 2 "$D/osd/ceph-$1/block"; done | xargs
}
osd_is_at() { [ "$(superblock_levels "$1")" = "$2 $2" ]; }

can_finalize() { ! "$LOLIGO" finalize --dir "$D" --dry-run | grep -q "waits for"; }

# storage_level FIELD: a field of the monitors' status.
storage_level() { "$LOLIGO" ceph format-level status -f json | json "d['$1']"; }

uses_block_db() {
  same "$("$LOLIGO" ceph osd metadata 0 -f json | jq -r .bluefs_dedicated_db)" 1 "whether osd.0 has a block.db"
}

# The only PG of the pool that services.py fills for an export, and its OSD.
exported_pg() { "$LOLIGO" ceph osd map exported object -f json | jq -r .pgid; }
exported_osd() { "$LOLIGO" ceph osd map exported object -f json | jq .acting_primary; }

# releases_since NUMBER: that release, and all later ones.
releases_since() {
  awk -v first="$1" '$1 "" == first { found = 1 } found { print $1 }' "$RECORDS/releases.txt"
}

# pack RELEASE NAME: saves the cluster in D, with those in D/clusters. None of them runs.
pack() {
  local conf
  for conf in "$D"/{,clusters/*/}ceph.conf; do
    [ ! -e "$conf" ] || find "${conf%/*}"/{log,run,crash} -mindepth 1 -delete
  done
  find "$D" -type s -delete
  find "$D" -name ceph.conf -exec sed -i "s|$D|/tmp/loligo-saved|" {} +
  tar -C "$D" --sparse --hole-detection=raw --owner=0 --group=0 --numeric-owner -c . |
    xz -9 >"$RECORDS/$1/$2.tar.xz"
}

# unpack RELEASE [NAME]: makes D a saved cluster of that release.
unpack() {
  mkdir "$D"
  tar -C "$D" -xf "$RECORDS/$1/${2:-stores}.tar.xz"
  find "$D" -name ceph.conf -exec sed -i "s|/tmp/loligo-saved|$D|" {} +
  export CEPH_CONF=$D/ceph.conf
}

# A cluster whose OSDs will have small journals. small_cluster PROGRAM COPIES FLAG...
small_cluster() {
  "$1" up --dir "$D" "${@:3}" >/dev/null
  sed -i "s/^osd pool default size = .*/osd pool default size = $2\nmon allow pool size one = true/
    s/^osd pool default min size = .*/osd pool default min size = $((($2 + 1) / 2))/" "$D/ceph.conf"
  echo "osd journal size = 16" >>"$D/ceph.conf"
  # The monitors read their options at the next start.
  "$1" down --dir "$D" >/dev/null
}

# A cloud without guests, whose passwords are quick to check. small_cloud PROGRAM [CONFIGURATION [FLAG...]]
small_cloud() {
  mkdir "$D/cloud"
  printf '[identity]\npassword_hash_rounds = 4\n%s\n' "${2:-}" >"$D/cloud/cloud.conf"
  "$1" up --dir "$D" --cloud --fake-hypervisor --listen 127.0.0.1:15000 "${@:3}" >/dev/null
}
