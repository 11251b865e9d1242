#!/usr/bin/env bash
# Linux's CephFS client with our MDS: two mounts in a guest, and libcephfs beside them.
# loligo-only
# needs-kernel
# needs-stock-mds
# limit-seconds: 400
# shellcheck disable=SC2016 # the guest expands them
# shellcheck source=tests/clients/kernel/support/lib.sh
. "$(dirname "$0")/support/lib.sh"

# outside CODE: runs Python with a mount of libcephfs as `fs`.
outside() {
  /usr/bin/python3 -c "import cephfs
fs = cephfs.LibCephFS(conffile='$CEPH_CONF'); fs.mount()
$1
fs.shutdown()"
}
mds() { ceph tell "mds.$ACTIVE" "$@"; }
data_objects() { [ "$("$LOLIGO" rados -p data ls | grep -c "^$(printf %x "$1")\.")" = "$2" ]; }

boot_with_fs "$LOLIGO" mds
ACTIVE=a
mount_fs v2 ,ms_mode=crc,noshare /x
mount_fs v1 ,noshare,recover_session=clean /y

say "each mount sees at once what the other did"
guest 'mkdir /x/d; cp /tmp/data /x/d/data; cmp /tmp/data /y/d/data; echo one >/y/d/text; echo two >>/x/d/text'
same "$(guest cat /y/d/text)" $'one\ntwo'
guest 'chmod 640 /x/d/text; chown 7:8 /y/d/text; touch -d "2020-02-02 02:02:02" /x/d/text; ln /y/d/text /y/link'
same "$(guest stat -c '"%a %u %g %h %s %Y"' /x/link /y/d/text | uniq)" "640 7 8 2 8 1580608922"
guest 'ln -s d/text /x/symlink; mknod /x/null c 1 3; mkfifo /y/fifo; mv /y/d /y/e; mv /x/e /x/d; rm /y/d/text'
same "$(guest 'readlink /y/symlink; stat -c %h /x/link; ls /x/d; ls /y | xargs')" $'d/text\n1\ndata\nd fifo link null symlink'
guest 'truncate -s 5 /y/d/data; truncate -s 9 /x/d/data; (head -c 5 /tmp/data; head -c 4 /dev/zero) | cmp - /y/d/data'

say "both write one open file, and beyond their first range"
guest 'exec 3<>/x/both 4<>/y/both; echo xx >&3; echo y >&4; dd if=/tmp/data of=/x/both bs=1M seek=40 conv=notrunc 2>/dev/null'
same "$(guest 'head -c 3 /y/both | xxd -p; stat -c %s /y/both')" $'790a0a\n47185920'
guest 'tail -c 5242880 /y/both | cmp - /tmp/data'

say "a directory of several fragments, filled from both sides"
mds config set mds_bal_split_size 50 >/dev/null
guest 'mkdir /x/many; cd /x/many; touch $(seq 1 150) & cd /y/many; touch $(seq 151 300); wait'
same "$(guest 'ls /x/many | sort -n | md5sum; echo 3 >/proc/sys/vm/drop_caches; ls /y/many | sort -n | md5sum' | uniq)" \
  "$(seq 300 | md5sum)"
guest 'rm /x/many/*[02468]; rm -r /y/many; [ ! -e /x/many ]'

say "a snapshot has what a writer had not flushed"
guest 'exec 3>/x/d/log; echo before >&3; mkdir /y/d/.snap/s; echo after >&3; rm /y/d/data; cat /y/d/.snap/s/log >/tmp/seen'
same "$(guest 'cat /tmp/seen /y/d/log; ls /x/d/.snap/s | xargs')" $'before\nbefore\nafter\ndata log'

say "xattrs, a quota and a program from libcephfs"
outside "fs.mkdir('/small', 0o755); fs.setxattr('/small', 'ceph.quota.max_files', b'3', 0)
fd = fs.open('/flock', 'w', 0o755); fs.write(fd, open('/usr/bin/flock', 'rb').read(), 0); fs.close(fd)
assert fs.stat('/both').st_size == 47185920"
guest 'touch /x/small/1 /x/small/2; sync; for n in $(seq 50); do touch /x/small/more$n 2>/tmp/error || break; sleep 0.1; done; grep -q -i quota /tmp/error'

say "both mounts go on after their sockets break"
guest 'exec 3>/y/d/across; echo before >&3; (until [ -e /tmp/cut ]; do sleep 0.1; done; echo after >&3) &'
for port in $(ceph fs dump -f json 2>/dev/null | jq -r '.filesystems[].mdsmap.info[].addrs.addrvec[].addr'); do
  ss --kill --tcp --no-header state established sport = ":${port#*:}"
done | wc -l >"$T/cut"
same "$(cat "$T/cut")" 2 "broken sockets"
guest 'touch /tmp/cut /x/d/x /y/d/y'
wait_until $((30 * PATIENCE)) "the open file is written on" guest 'grep -q after /x/d/across'

say "a lock, open files and unsynced changes survive kill -9"
guest 'cp /x/flock /tmp/flock; cmp /y/flock /tmp/flock; mkfifo /tmp/go; /tmp/flock /x/link cat /tmp/go >/dev/null &'
wait_until $((30 * PATIENCE)) "the lock is held" guest '! /tmp/flock -n /y/link true'
guest '(mkdir /x/load; cd /x/load; for n in $(seq 100); do echo $n >new; mv new $n; done; touch /tmp/done) >/tmp/load 2>&1 &'
wait_until $((30 * PATIENCE)) "the load runs" guest '[ -e /x/load/10 ]'
kill -9 "${MDS_PID[a]}"
wait_until $((60 * PATIENCE)) "mds.b takes over" is_active b
ACTIVE=b
wait_until $((120 * PATIENCE)) "the load ends" guest '[ -e /tmp/done ]'
same "$(guest 'cat /tmp/load; cat /y/load/* | sort -n | md5sum')" "$(seq 100 | md5sum)"
guest '! /tmp/flock -n /y/link true' || die "the lock was lost in the failover"
guest 'echo >/tmp/go; /tmp/flock /y/link true'
same "$(ceph osd blocklist ls 2>/dev/null | wc -l)" 2 "the blocklist: both addresses of mds.a"

say "a removed file's objects go"
inode=$(guest 'sync; stat -c %i /x/both')
guest 'rm /y/both; echo 3 >/proc/sys/vm/drop_caches'
wait_until $((60 * PATIENCE)) "the objects are purged" data_objects "$inode" 0

say "an evicted mount recovers by itself"
id=$(mds session ls | jq 'map(.id) | max')
mds client evict "id=$id" >/dev/null
guest 'echo fresh >/x/d/log'
wait_until $((60 * PATIENCE)) "/y works again" guest 'grep -q fresh /y/d/log 2>/dev/null'

say "an unmount closes its session"
guest 'umount /x /y'
same "$(mds session ls | jq length)" 0 "sessions after the unmounts"
kernel_is_content
say ok
