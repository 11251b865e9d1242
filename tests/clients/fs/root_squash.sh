#!/usr/bin/env bash
# Under root_squash, root changes nothing of a file that a user has just written or still has open, and the user's changes stay.
# loligo-only
# needs-stock-mds
# shellcheck source=tests/clients/fs/lib.sh
. "$(dirname "$0")/lib.sh"
# The user starts in the mount, so it needs no right to the folders above.
user() { (cd "$T/squashed" && setpriv --reuid 1000 --regid 1000 --clear-groups sh -ec "$1"); }
append() { echo root >>"$1"; }

fs_up
mds_start a; await_active a
fs_mount "$T/admin"; chmod 777 "$T/admin"
ceph fs authorize $FS client.squashed / rw root_squash >"$T/keyring"
fs_mount "$T/squashed" --id squashed --keyring "$T/keyring"
mkfifo -m 666 "$T/go"; exec 5<>"$T/go"
user 'echo user >closed; mkdir dir; touch dir/new; exec 3>open; echo user >&3; touch ready; read -r _ <&5; echo more >&3' &
writer=$!
await 10 "the user has written" test -e "$T/squashed/ready"

for file in "$T"/squashed/{closed,open,dir}; do
  [ -d "$file" ] || expect_fail 1 "Permission denied" append "$file"
  [ -d "$file" ] || expect_fail 1 "Permission denied" truncate -s 99 "$file"
  expect_fail 1 "Permission denied" chown 0:0 "$file"
  expect_fail 1 "Permission denied" chmod 4755 "$file"
  expect_fail 1 "Permission denied" touch -c -d @5 "$file"
  expect_fail 1 "Permission denied" setfattr -n user.by -v root "$file"
done
echo >&5; wait $writer
user 'chmod 600 closed; setfattr -n user.by -v user closed; touch -d @7 closed'
fs_umount "$T/squashed"

cd "$T/admin"
same "$(stat -c '%u %a %Y' closed; getfattr --only-values -n user.by closed)" $'1000 600 7\nuser'
same "$(stat -c '%u %a' open dir; cat closed open)" $'1000 644\n1000 755\nuser\nuser\nmore'
cd /
say ok
