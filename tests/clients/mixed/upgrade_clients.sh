#!/usr/bin/env bash
# Clients of Ceph 14, 16, 18 and 20 and of Linux stay connected while a release is upgraded, rolled back and finalized.
# The cluster keeps its release of Ceph until it is finalized, and new clients of each kind work afterwards.
# limit-seconds: 600
# loligo-only
# needs-release: 0.4..
# needs-kernel
# needs-debian: python3-cephfs
# needs-ceph-14
# needs-ceph-18
# needs-ceph-20
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/kernel/lib.sh
. "$HERE/../kernel/lib.sh"
# shellcheck source=tests/clients/mixed/support/lib.sh
. "$HERE/support/lib.sh"
D=$CLUSTER
declare -A ROOTS=([ceph14]=$CEPH_14 [ceph16]=/ [ceph18]=$CEPH_18 [ceph20]=$CEPH_20) TO FROM
SNAPSHOTS=()

connect() {
  local name mon_host to from
  mon_host=$(sed -n 's/^mon host *= *//p' "$CEPH_CONF")
  for name in "${!ROOTS[@]}"; do
    mkfifo "$T/in" "$T/out"
    env -u CEPH_CONF chroot "${ROOTS[$name]}" /usr/bin/python3 -B -c "$(<"$SUPPORT/lasting_client.py")" \
      "$mon_host" "$KEY" "$name" "${!ROOTS[@]}" <"$T/in" >"$T/out" &
    STARTED+=($!)
    disown
    exec {to}>"$T/in" {from}<"$T/out"
    TO[$name]=$to
    FROM[$name]=$from
    rm "$T/in" "$T/out"
  done

  guest "rbd map linux >/dev/null; mount -t ceph $MONITOR:/ /mnt -o name=admin,secret=$KEY"
}

disconnect() {
  local name
  for name in "${!ROOTS[@]}"; do echo quit >&"${TO[$name]}"; done
  for name in "${!ROOTS[@]}"; do answered "$name" quit; done
  guest 'umount /mnt; rbd unmap linux'
}

answered() { read -r -t $((60 * PATIENCE)) <&"${FROM[$1]}" || die "$1 fails to $2"; }

# exchange WORD: each client writes it, and reads what the others have written.
exchange() {
  local verb name
  for verb in write check; do
    for name in "${!ROOTS[@]}"; do echo "$verb $1" >&"${TO[$name]}"; done
    for name in "${!ROOTS[@]}"; do answered "$name" "$verb $1"; done
  done

  for name in "${!ROOTS[@]}"; do same "$(guest "head -c ${#1} /mnt/$name")" "$1" "Linux reads the file of $name"; done
  guest "echo $1 | dd of=/dev/rbd0 conv=fsync status=none; echo $1 >/mnt/linux; sync"
  same "$(rbd export --no-progress linux - | head -n 1)" "$1" "the image of Linux"

  # Each program must read the snapshots that the other has stored.
  guest "mkdir /mnt/.snap/$1"
  SNAPSHOTS+=("$1")
  for name in "${SNAPSHOTS[@]}"; do same "$(guest cat "/mnt/.snap/$name/linux")" "$name" "the file's snapshot"; done
}

restart_with() {
  ceph tell mds.0 flush journal >/dev/null
  "$LOLIGO" down --dir "$D" >/dev/null
  "$1" up --dir "$D" >/dev/null
}
release_is() {
  ceph osd dump -f json | jq -e ".require_osd_release == \"$1\"" >/dev/null &&
    ceph versions | jq -e ".overall | keys | all(contains(\"$1\"))" >/dev/null
}

say "the release, with a client of each kind"
"$RELEASED" up --dir "$D" --osd-size 1G --fs >/dev/null
ceph osd pool create rbd 8 --autoscale-mode off 2>/dev/null
rbd pool init rbd
for name in "${!ROOTS[@]}" linux; do rbd create "$name" --size 4M; done
KEY=$(ceph auth get-key client.admin)
MONITOR=$(grep -o "v1:[0-9.:]*" "$CEPH_CONF" | head -n 1 | cut -d: -f2-)
boot admin rbd ceph
connect
exchange released
ceph_release=$(ceph osd dump -f json | jq -er .require_osd_release)

say "upgrade"
restart_with "$LOLIGO"
exchange upgraded
release_is "$ceph_release" || die "before it is finalized, the cluster is not $ceph_release: $(ceph versions)"

say "rollback"
restart_with "$RELEASED"
exchange rolled-back

say "upgrade and finalize"
restart_with "$LOLIGO"
soon "the cluster can be finalized" can_finalize
"$LOLIGO" finalize --dir "$D"
soon "the cluster is Ceph 20" release_is tentacle
exchange finalized

say "they follow new maps"
ceph osd out 0
ceph osd pool set rbd pg_num 16
exchange remapped

say "new clients"
disconnect
connect
exchange reconnected
disconnect
kernel_is_content
say ok
