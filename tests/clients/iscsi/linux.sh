#!/usr/bin/env bash
# Linux's open-iscsi uses a volume of the cloud by its connection info, through the deaths of two gateways.
# loligo-only
# needs-kernel
# limit-seconds: 240
# shellcheck source=tests/clients/kernel/lib.sh
. "$(dirname "$0")/../kernel/lib.sh"

HERE=$(dirname "$0")
INITIATOR=iqn.1993-08.org.debian:01:guest
FIRST=192.0.2.1:3260
SECOND=192.0.2.1:3261
declare -A GATEWAY

api() { PYTHONPATH=$HERE/.. /usr/bin/python3 -B "$HERE/support/volume_api.py" "$CLUSTER" "$@"; }
has_status() { [ "$(api GET "volumes/$VOLUME" | jq -r .volume.status)" = "$1" ]; }
start_gateway() {
  "$LOLIGO" iscsi serve --listen "$1" -n client.iscsi -k "$T/keyring" 2>"$T/gateway.$1" &
  GATEWAY[$1]=$!
  STARTED+=($!)
  disown
  wait_until 60 "the gateway starts" grep -q "the gateway serves" "$T/gateway.$1"
}
kill_gateway() {
  kill -9 "${GATEWAY[$1]}"
  mapfile -t STARTED < <(printf '%s\n' "${STARTED[@]}" | grep -vx "${GATEWAY[$1]}")
}
owner() { "$LOLIGO" iscsi export ls --json | jq -r '.[0].owner'; }
attach() {
  local connector="{\"host\": \"guest\", \"initiator\": \"$INITIATOR\"}"
  api POST attachments "{\"attachment\": {\"volume_uuid\": \"$VOLUME\", \"connector\": $connector}}" >"$T/attachment"
  api POST "attachments/$(info attachment_id)/action" '{"os-complete": null}' >/dev/null
}
info() { jq -r ".attachment.connection_info.$1" "$T/attachment"; }
node() { guest iscsiadm -m node -T "$(info target_iqn)" -p "$@"; }
# log_in PORTAL [SECRET]: as os-brick does it.
log_in() {
  node "$1" --op new >/dev/null
  node "$1" --op update -n node.session.auth.authmethod -v "$(info auth_method)" \
    -n node.session.auth.username -v "$(info auth_username)" \
    -n node.session.auth.password -v "${2:-$(info auth_password)}"
  node "$1" --login
}
has_disks() { [ "$(guest 'ls /sys/block | grep -c ^sd || :')" = "$1" ]; }
disk() { guest 'ls /sys/block | grep ^sd'; }
# The guest's writer makes one synced file after the other, until /tmp/stop is there.
files() { guest 'ls /mnt/files | wc -l'; }
has_more_files() { [ "$(files)" -gt "$1" ]; }
goes_on() { wait_until $((60 * PATIENCE)) "the guest writes $1" has_more_files $(($(files) + 5)); }
used_mib() { rbd du --exact "volumes/volume-$VOLUME" --format json | jq '.images[0].used_size / 1048576 | floor'; }

up --mons 1 --cloud --fake-hypervisor
ceph osd pool create iscsi 4 --autoscale-mode off 2>/dev/null
rbd pool init iscsi
ceph auth get-or-create client.iscsi mon 'profile rbd' osd 'profile rbd pool=iscsi, profile rbd pool=volumes' >"$T/keyring"
ceph auth get client.cinder >>"$T/keyring" 2>/dev/null
start_gateway $FIRST
start_gateway $SECOND
"$LOLIGO" cloud backend add ceph --pool volumes --keyring "$T/keyring" --dir "$CLUSTER/cloud" \
  --set target_protocol=iscsi --set target_ip_address=$FIRST --set target_secondary_ip_addresses=$SECOND
VOLUME=$(api POST volumes '{"volume": {"size": 1}}' | jq -r .volume.id)
wait_until 60 "the volume" has_status available

mkdir -p "$T"/root/{etc/iscsi,run/lock,sbin,var/run}
for program in "$GUEST_KERNEL"/sbin/iscsi{d,adm} /sbin/{mke2fs,e2fsck}; do
  cp "$program" "$T/root/sbin/"
  LD_LIBRARY_PATH=$GUEST_KERNEL/usr/lib/x86_64-linux-gnu ldd "$program" | awk '$2 == "=>" { print $3 }' |
    xargs -I{} install -D -t "$T/root/lib/x86_64-linux-gnu" {}
done
echo 'root:x:0:0::/:/bin/sh' >"$T/root/etc/passwd"
echo "InitiatorName=$INITIATOR" >"$T/root/etc/iscsi/initiatorname.iscsi"
printf '%s\n' 'node.conn[0].iscsi.HeaderDigest = CRC32C' 'node.conn[0].iscsi.DataDigest = CRC32C' \
  'node.session.initial_login_retry_max = 1' >"$T/root/etc/iscsi/iscsid.conf"
ceph auth get-or-create client.nobody >/dev/null
boot nobody iscsi_tcp sd_mod
guest 'modprobe -a iscsi_tcp sd_mod; iscsid -f >/dev/console 2>&1 &'

say "a wrong secret is refused, and the right one leads to one disk through both portals"
attach
same "$(info 'target_portals | join(" ")')" "$FIRST $SECOND"
wait_until 60 "iscsid listens" guest 'grep -q ISCSIADM /proc/net/unix'
expect_fail 24 'authorization failure' log_in $FIRST 0123456789abcdef
log_in $FIRST >/dev/null
log_in $SECOND >/dev/null
wait_until 60 "two paths" has_disks 2
same "$(guest 'cat /sys/block/sd*/device/wwid | sort -u')" "naa.3$(printf %s "$VOLUME" | sha256sum | cut -c2-16)"
node $FIRST --logout >/dev/null
DISK=$(disk)

say "it makes a file system, and writes on when the second gateway takes over from the killed first"
guest "/sbin/mke2fs -q -t ext4 -E lazy_journal_init=1 /dev/$DISK; mount -t ext4 -o noinit_itable /dev/$DISK /mnt; mkdir /mnt/files"
# shellcheck disable=SC2016 # The guest expands it.
guest '(n=0; until [ -e /tmp/stop ]; do n=$((n + 1)); dd if=/tmp/data of=/mnt/files/$n bs=64k count=1 conv=fsync status=none;' \
  'done; touch /tmp/stopped) >/dev/console 2>&1 &'
goes_on "at first"
same "$(owner)" $FIRST
kill_gateway $FIRST
goes_on "after the takeover"
same "$(owner)" $SECOND

say "and when the second is killed and starts again"
kill_gateway $SECOND
start_gateway $SECOND
goes_on "after the restart"
guest touch /tmp/stop
wait_until 60 "the writer ends" guest 'test -e /tmp/stopped'
FILES=$(files)

say "the volume grows, and a trim frees its room"
api POST "volumes/$VOLUME/action" '{"os-extend": {"new_size": 2}}' >/dev/null
wait_until 60 "the new size" guest "echo 1 >/sys/block/$DISK/device/rescan; grep -qx 4194304 /sys/block/$DISK/size"
guest 'dd if=/dev/zero of=/mnt/large bs=1M count=24 conv=fsync status=none'
BEFORE=$(used_mib)
guest 'rm /mnt/large; sync; fstrim /mnt; umount /mnt'
[ "$(used_mib)" -le $((BEFORE - 16)) ] || die "$(used_mib) of $BEFORE MiB are still used"
same "$(guest dmesg | grep -E 'I/O error|EXT4-fs error|Call Trace' || :)" "" "the kernel's complaints"

say "the end of the attachment ends its session and its secret"
OLD_SECRET=$(info auth_password)
api DELETE "attachments/$(info attachment_id)" >/dev/null
same "$("$LOLIGO" iscsi export ls --json)" "[]"
wait_until 60 "the session ends" guest '! grep -q LOGGED_IN /sys/class/iscsi_session/*/state'
node $SECOND --logout >/dev/null || :
cp "$T/attachment" "$T/ended"
attach
mv "$T/attachment" "$T/current"
cp "$T/ended" "$T/attachment"
expect_fail 24 'authorization failure' log_in $SECOND
cp "$T/current" "$T/attachment"
expect_fail 24 'authorization failure' log_in $SECOND "$OLD_SECRET"

say "the next attachment finds a clean file system with every file"
log_in $SECOND >/dev/null
wait_until 60 "the disk" has_disks 1
guest "/sbin/e2fsck -fn /dev/$(disk) >/dev/console; mount -t ext4 -o ro /dev/$(disk) /mnt"
same "$(guest 'md5sum /mnt/files/* | cut -c-32 | uniq -c' | xargs)" "$FILES $(guest 'head -c 65536 /tmp/data | md5sum | cut -c-32')"
say "ok: $FILES files"
