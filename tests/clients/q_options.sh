#!/usr/bin/env bash
# The section [client] of ceph.conf, as OpenStack's hosts have it: admin socket, log, options of the monitors, of pools and of images. The same program runs with both libraries.
# limit-seconds: 60
# needs-client-lib
. "$(dirname "$0")/lib.sh"
conf() { mkdir "$T/$1"; cat "$CEPH_CONF" - >"$T/$1/conf" <<C
[client]
rbd cache target dirty = 8192
admin socket = $T/$1/\$cluster-\$type.\$id.\$pid.\$cctid.asok
log file = $T/$1/guest-\$pid.log
debug rbd = 20
debug objecter = 20
debug ms = 1
C
}
run() { local P=options$1$$; conf "$1"; ceph osd pool create "$P" 8 >/dev/null 2>&1; rbd pool init "$P"
  LD_LIBRARY_PATH=$2 /usr/bin/python3 -W ignore::DeprecationWarning "$(dirname "$0")/q_options.py" "$P" "$T/$1" "${@:3}" 2>"$T/$1/said" | sed "s/$P/POOL/g"
  same "$(cat "$T/$1/said"; ls "$T/$1" | grep asok)" "" "what $1 said and left"; ceph osd pool rm "$P" "$P" --yes-i-really-really-mean-it >/dev/null 2>&1; }
say "stock's library"; run stock "" | sed -E "s/^version (pacific|reef)/version tentacle/" >"$T/a"
say "ours"; run ours "$CLIENT_LIB" fork >"$T/b"
diff "$T/a" "$T/b" || die "results differ (< stock, > ours)"
grep -q "^image \['POOL', 'one'\]" "$T/b" || die "it ended early: $(tail -3 "$T/b")"
say "the log tells what happened"
for w in 'has a session with the monitor' 'options changed: rbd_' 'image one .* is open' 'the lock is ours' '--> osd\.. tid .*writefull' '<== mon'; do
  grep -q -- "$w" "$T"/ours/guest-*.log || die "no '$w' in the log: $(cut -c1-200 "$T"/ours/guest-*.log | head -50)"
done
say "QEMU has it, too, and goes on without a log that cannot be opened"
P=options$$; ceph osd pool create $P 8 >/dev/null 2>&1; rbd pool init $P; rbd create $P/disk --size 8M; rm "$T"/ours/guest-*
qemu() { LD_LIBRARY_PATH=$CLIENT_LIB qemu-io -f raw -c 'write -P 7 0 64k' -c 'read -P 7 0 64k' "rbd:$P/disk:conf=$T/ours/conf" 2>&1; }
qemu | grep -c '65536/65536' | grep -qx 2; grep -q 'image disk .* is closed' "$T"/ours/guest-*.log
sed -i 's/^log file.*/log file = \/proc\/none\/x/' "$T/ours/conf"; qemu | grep -c '65536/65536\|cannot open log file' | grep -qx 3
ceph osd pool rm $P $P --yes-i-really-really-mean-it >/dev/null 2>&1
say "ok"
