#!/usr/bin/env bash
# Backups into an NFS export with root_squash: Linux's client in a guest, and Ganesha as the server.
# loligo-only
# needs-kernel
# needs-debian: nfs-ganesha nfs-ganesha-vfs restic
# limit-seconds: 400
[ -n "${NFS_TEST_MOUNTS:-}" ] || NFS_TEST_MOUNTS=1 exec unshare --mount bash "$0" "$@"
# shellcheck source=tests/clients/kernel/lib.sh
. "$(dirname "$0")/lib.sh"

CEPH_UID=64045
up --osds 1
ceph osd pool create b 4 2>/dev/null && rbd pool init b
head -c 1M /dev/urandom >"$T/data" && rbd import --no-progress "$T/data" b/one

# Ganesha needs a file system with handles.
mke2fs -q -t ext4 "$T/export" 64M >/dev/null && mount -o loop "$T/export" /srv
install -d -m 700 -o $CEPH_UID -g $CEPH_UID /srv/owned
install -d -m 777 /srv/open
install -d -m 755 /srv/closed
cat >"$T/ganesha.conf" <<END
NFS_CORE_PARAM { Bind_Addr = 192.0.2.1; Protocols = 4; Enable_NLM = false; Enable_RQUOTA = false; Enable_UDP = false; }
NFSv4 { Graceless = true; Only_Numeric_Owners = true; RecoveryRoot = "$T/recovery"; }
EXPORT { Export_Id = 1; Path = /srv; Pseudo = /backups; Access_Type = RW; Squash = root_squash; SecType = sys; FSAL { Name = VFS; } }
END
ganesha.nfsd -F -f "$T/ganesha.conf" -p "$T/ganesha.pid" -L STDERR -N WARN &
STARTED+=($!)
disown
is_listening() { ss -Htln 'sport = 2049' | grep -q .; }
wait_until $((20 * PATIENCE)) "Ganesha listens" is_listening

boot admin nfsv4
guest "echo ceph:x:$CEPH_UID:$CEPH_UID::/:/bin/sh >/etc/passwd; echo ceph:x:$CEPH_UID: >/etc/group; chmod 755 / /etc"
guest 'modprobe nfsv4; mount -t nfs4 -o vers=4.1,addr=192.0.2.1,clientaddr=192.0.2.2 192.0.2.1:/backups /mnt'
expect_fail 1 'Permission denied' guest 'ls /mnt/owned'
backup() { guest /program/loligo backup "$@"; }

say "the store of a cluster.toml, as deploy sets it up"
guest "echo $(printf '%064d' 1 | tee "$T/key") >/tmp/key"
entries=$(jq -cn --rawfile key "$T/key" '{"steward/stores/owned": {url: "/mnt/owned/site", key: $key} | tojson}')
guest "echo '$entries' >/tmp/entries; /program/loligo steward configure --packaged /tmp/entries"

say "root adds a folder that all may write to"
backup store add open --url /mnt/open --key-file /tmp/key

for store in owned open; do
  say "root saves into $store and restores, and the steward's user reads and prunes"
  backup create --store $store rbd:b/one
  backup restore --store $store "$(basename "$(find /srv/$store -path '*/snapshots/*')")" --to b/$store
  same "$(rbd export --no-progress b/$store - | stdin_sum $store)" "$(sha "$T/data")" "the restored image"
  guest "su ceph -c '/program/loligo backup --store $store verify && /program/loligo backup --store $store prune'"
  same "$(find /srv/$store -mindepth 1 ! -uid $CEPH_UID)" "" "the files of others"
done
restic -q --no-cache --password-file "$T/key" -r /srv/owned/site check --read-data

say "folders that the steward could not use"
expect_fail 1 'ceph, who cannot use /mnt/closed' backup store add closed --url /mnt/closed --key-file /tmp/new
guest 'ln -s /tmp /link'
expect_fail 1 'cannot write below /tmp' backup store add hidden --url /link/store --key-file /tmp/new
guest 'test ! -e /tmp/new'

say "a new folder on a local disk"
guest 'mkdir /local'
backup store add disk --url /local/backups --key-file /tmp/key
same "$(guest 'stat -c "%u %a" /local/backups /local/backups/config' | xargs)" "$CEPH_UID 700 $CEPH_UID 600"
say ok
