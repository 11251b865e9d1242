#!/usr/bin/env bash
# Files come out of a backup's disks: LVM, an unclean journal, odd names, lost chunks.
# loligo-only
# needs-kernel
# needs-debian: guestfish
# needs-example: backup guest_files
# limit-seconds: 900
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/steward/lib.sh
. "$(dirname "$0")/lib.sh"

cd "$T"
use_libguestfs
mkdir -p store tmp system/{etc,dev,odd} $'system/e\ntc'
export TMPDIR=$T/tmp
od -An -N32 -tx1 /dev/urandom | tr -d ' \n' >key
files() { "$LOLIGO" backup --url "$T/store" --key-file key files "$@"; }

say "a guest's two disks, as a power cut leaves them"
for name in '!touch hit' -rf "a\"b' | c\\" $'new\nline' '~root' $'\xff\xfe'; do printf %s "$name" >"system/odd/$name"; done
printf guest >system/etc/passwd && touch -d @1000000000 system/etc/passwd
printf 'a file' >system/dev/sda
ln -s /etc/passwd system/link
mkfifo system/fifo
head -c 5000001 /dev/urandom >random

truncate -s 49M vda && truncate -s 53M vdb && truncate -s 20M luks
printf 'start=1M, size=16M\nstart=17M\n' | sfdisk -q --no-tell-kernel vda
printf 'start=1M, size=32M\nstart=33M\n' | sfdisk -q --no-tell-kernel vdb
mkfs.ext4 -q -F -L system -d system -E offset=$((1 << 20)) vda 16M
cryptsetup luksFormat -q --pbkdf pbkdf2 --pbkdf-force-iterations 1000 luks key
dd if=luks of=vdb bs=1M seek=33 count=1 conv=notrunc status=none
guestfish --format=raw -a vda -a vdb <<'END'
set-autosync false
run
pvcreate /dev/sda2
pvcreate /dev/sdb1
vgcreate guest "/dev/sda2 /dev/sdb1"
lvcreate-free data guest 100
mkfs ext4 /dev/guest/data blocksize:4096
mount /dev/guest/data /
upload random /random
touch /empty
mkdir /many
fill-dir /many 300
sync
fill 0x4c 12M /lost
sync
kill-subprocess
END

"$EXAMPLES/guest_files"
mkdir unpacked && tar -xf odd.tar -C unpacked
diff -r system/odd unpacked
[ ! -e hit ] || die "a file's name has run as a command"
ID=$(ls store/snapshots)

say "the command"
echo mine >passwd
expect_fail 1 'exists' files get "$ID" /etc/passwd --output passwd
expect_fail 1 'apt-get install guestfish' env PATH=/nowhere "$LOLIGO" backup files list "$ID" --url "$T/store" --key-file key
expect_fail 1 'lacks the blob' files get "$ID" /lost --file-system guest/data --output passwd --force
same "$(cat passwd)" mine "the file after a failed download"
same "$(find . -name '.loligo-partial*')$(find store/locks tmp -mindepth 1)" "" "what is left behind"
say ok
