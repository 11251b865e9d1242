#!/usr/bin/env bash
# Debian's Samba on CephFS, by the commands and the smb.conf of docs/storage/smb.md. On both of the guide's shares,
# strangers are refused, the quota holds, and a client goes on through the death of the MDS.
# loligo-only
# needs-debian: samba samba-vfs-modules smbclient ceph-fuse acl jq
# limit-seconds: 600

# The guide changes /etc and /var, and starts daemons on fixed ports. All of that ends with these namespaces.
[ -n "${SMB_TEST_NAMESPACES:-}" ] ||
  SMB_TEST_NAMESPACES=1 exec unshare --mount --net --pid --mount-proc --kill-child bash "$0" "$@"
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"

HERE=$(realpath "$(dirname "$0")")
export CEPH_CONF=$T/c/ceph.conf
ceph() { "$LOLIGO" ceph "$@"; }
clean_up() {
  local status=$?
  [ $status = 0 ] || { tail -n 20 /var/log/samba/log.smbd || :; echo "FAILED: $0 (exit $status)"; }
  "$LOLIGO" down --dir "$T/c" >/dev/null || :
  rm -rf "$T"
}
trap clean_up EXIT

ip link set lo up
for folder in /run /srv /mnt; do mount -t tmpfs -o mode=755 scratch $folder; done
for folder in /etc /var/{cache,lib,log}; do
  mkdir -p "/run/overlay$folder"/{upper,work}
  mount -t overlay -o "lowerdir=$folder,upperdir=/run/overlay$folder/upper,workdir=/run/overlay$folder/work" overlay "$folder"
done

say "the guide"
"$LOLIGO" up --dir "$T/c" --fs --osds 1 --osd-size 2G >/dev/null
mkdir "$T/programs"
ln -s "$LOLIGO" "$T/programs/loligo"
PYTHONPATH=$HERE/../cloud/support /usr/bin/python3 -B - "$T" <<'END'
import sys

import tutorial

work = sys.argv[1]
setup = f"```console\n$ export CEPH_CONF={work}/c/ceph.conf\n```\n"
# The runner saves `toml` blocks as files.
page = (tutorial.PAGES.parent / "storage/smb.md").read_text().replace("```ini", "```toml")
tutorial.run(setup + page, work, f"{work}/programs", ssh_config="")
END

cd "$T"
as_alice() { smbclient "//localhost/$1" -U alice%first-secret -c "$2"; }
as_bob() { smbclient "//localhost/$1" -U bob%second-secret -c "$2"; }
# fuse USER FOLDER: mounts the root of the file system with one of the guide's keys.
fuse() { mkdir -p "$2"; ceph-fuse --conf /etc/samba/ceph.conf --id "$1" "$2"; }
is_full() { [[ $(as_alice "$1" 'put twice' 2>&1) == *NT_STATUS_DISK_FULL* ]]; }
active_mds() { ceph fs dump -f json 2>/dev/null | jq -r '.filesystems[].mdsmap.info[] | select(.state == "up:active").name'; }
has_standby() { ceph mds stat | grep -q 'up:active.* 1 up:standby'; }

# Another client than Samba's says what CephFS holds.
mkdir /mnt/admin
ceph-fuse /mnt/admin 2>/dev/null
declare -A STORED
for share in team scans; do STORED[$share]=/mnt/admin$(ceph fs subvolume getpath cephfs $share); done
# More than smbclient reads ahead before it sends anything.
head -c 24M /dev/urandom >data
cat data data >twice
useradd carol
printf '%s\n' third-secret third-secret | smbpasswd -s -a carol >/dev/null

for share in team scans; do
  say "$share: one user writes, another reads and replaces, and the bytes are in CephFS"
  as_alice $share 'mkdir folder; put data folder/file'
  as_bob $share 'get folder/file copy'
  cmp data copy
  cmp data "${STORED[$share]}/folder/file"
  as_bob $share 'put plan.txt folder/file'
  cmp plan.txt "${STORED[$share]}/folder/file"

  say "$share: strangers are refused"
  stranger=(smbclient "//localhost/$share" -c 'put plan.txt stranger')
  expect_fail 1 NT_STATUS_LOGON_FAILURE "${stranger[@]}" -U nobody-known%first-secret
  expect_fail 1 NT_STATUS_LOGON_FAILURE "${stranger[@]}" -U alice%second-secret
  expect_fail 1 NT_STATUS_LOGON_FAILURE "${stranger[@]}" -U guest%
  expect_fail 1 NT_STATUS_ACCESS_DENIED "${stranger[@]}" -U %
  expect_fail 1 'tree connect failed: NT_STATUS_ACCESS_DENIED' "${stranger[@]}" -U carol%third-secret
  [ ! -e "${STORED[$share]}/stranger" ] || die "a stranger has written a file"

  say "$share: the MDS is killed in the middle of a file, and the same connection goes on"
  wait_until $((60 * PATIENCE)) "an MDS stands by" has_standby
  victim=$(active_mds)
  {
    cat data
    wait_until $((60 * PATIENCE)) "the first half arrives" test -s "${STORED[$share]}/partial"
    kill -9 "$(cat "c/run/mds.$victim.pid")"
    cat data
  } | as_alice $share 'put /dev/stdin partial; rename partial whole; get whole survivor'
  cmp twice survivor
  cmp twice "${STORED[$share]}/whole"
  rm survivor
  [ "$(active_mds)" != "$victim" ] || die "mds.$victim still serves"
  "$LOLIGO" up --dir "$T/c" >/dev/null

  say "$share: the quota holds"
  as_alice $share 'del whole'
  ceph fs subvolume resize cephfs $share $((32 << 20)) >/dev/null
  # A mount learns of a new quota, and of the bytes in use, after a delay.
  wait_until $((20 * PATIENCE)) "a write beyond the quota is refused" is_full $share
  as_alice $share 'del twice'
  ceph fs subvolume resize cephfs $share inf >/dev/null
done

say "the ACL lets bob read the contracts, and not change them"
as_bob team 'get contracts/lease.txt lease.txt'
same "$(cat lease.txt)" "first draft"
expect_fail 1 NT_STATUS_ACCESS_DENIED as_bob team 'put plan.txt contracts/lease.txt'
expect_fail 1 NT_STATUS_ACCESS_DENIED as_bob team 'put plan.txt contracts/new.txt'

say "the mount's key cannot leave its share. That of vfs_ceph sees other names, but no contents"
same "$(stat -c %a /etc/ceph/ceph.client.{samba,scans}.keyring)" $'600\n600' "the keyrings' modes"
expect_fail 1 'Operation not permitted' fuse samba /mnt/samba
fuse scans /mnt/scans 2>/dev/null
other=/mnt/scans${STORED[team]#/mnt/admin}
test -s "$other/folder/file"
expect_fail 1 'Operation not permitted' cat "$other/folder/file"
expect_fail 1 'Permission denied' mkdir "$other/new"
say ok
