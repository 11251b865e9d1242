#!/usr/bin/env bash
# Records a cluster whose only OSD is encrypted, and has a block.db: record-encrypted.sh RELEASE PROGRAM
# The program's own `ceph-volume` makes it, on the disks of an emulated host.
HERE=$(cd "$(dirname "$0")" && pwd)
RELEASE=$1
export LOLIGO=$2 GUEST_KERNEL=${GUEST_KERNEL:-$HERE/../../target/guest-kernel} PATIENCE=${PATIENCE:-10}
# shellcheck source=tests/clients/kernel/lib.sh
. "$HERE/../clients/kernel/lib.sh"
# shellcheck source=tests/clients/mixed/support/lib.sh
. "$HERE/../clients/mixed/support/lib.sh"
# shellcheck source=tests/clients/mixed/support/encrypted/lib.sh
. "$HERE/../clients/mixed/support/encrypted/lib.sh"
D=$CLUSTER

small_cluster "$LOLIGO" 1 --port 16789 --no-osds
"$LOLIGO" up --dir "$D"
mkdir "$D/host"
truncate -s 2G "$T/data.raw"
truncate -s 64M "$T/flash.raw"
boot_host

say "ceph-volume makes the OSD"
ceph auth get-or-create client.bootstrap-osd mon 'allow profile bootstrap-osd' >/dev/null
key=$(ceph auth get-key client.bootstrap-osd)
guest "printf '[client.bootstrap-osd]\\nkey = $key\\n' >/var/lib/ceph/bootstrap-osd/ceph.keyring"
on_host 'ceph-volume lvm create --dmcrypt --data /dev/vdb --block.db /dev/vdc' || die "$(guest 'tail -n 20 /var/log/ceph/*')"
uses_block_db
python contents.py fill "$D"

# A clean stop writes the index. What follows stays in the journal, because the power fails.
say "a restart, and a power cut"
stop_osd TERM
start_osd
python contents.py append "$D"
python contents.py show "$D" >"$D/contents.json"
record=$(guest 'ls /var/lib/loligo/osds')
guest "cat /var/lib/loligo/osds/$record" >"$D/host/$record"
cut_power

packed_disks pack
stop KILL mon.a
"$LOLIGO" down --dir "$D"
pack "$RELEASE" encrypted
