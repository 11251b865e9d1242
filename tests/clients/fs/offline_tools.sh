#!/usr/bin/env bash
# Stock's offline tools read and repair a file system that our MDS wrote, and ours takes it up again. A journal with an event of several ranks is refused unchanged.
# loligo-only
# needs-stock-mds
# limit-seconds: 300
# shellcheck source=tests/clients/fs/lib.sh
. "$(dirname "$0")/lib.sh"
X=$T/x
journal_tool() { cephfs-journal-tool --rank $FS:0 "$@" 2>>"$T/tools.log"; }
table_tool() { cephfs-table-tool $FS:0 "$@" 2>>"$T/tools.log"; }
flush() { ceph tell "mds.$1" flush journal >/dev/null 2>&1; }
stop() { ceph fs set $FS joinable false 2>/dev/null; mds_kill a; ceph mds fail $FS:0 2>/dev/null; }
resume() { ceph fs set $FS joinable true 2>/dev/null; mds_start a loligo --mds-bal-split-size 20; await_active a; }
scrub_is_done() { ceph tell mds.a scrub status 2>/dev/null | grep -q 'no active scrubs'; }
repair() {
  for options in recursive,repair recursive; do
    ceph tell mds.a scrub start / $options >/dev/null 2>&1; await 30 "the scrub ends" scrub_is_done
  done
  same "$(ceph tell mds.a damage ls 2>/dev/null | jq -c .)" '[]' "damage after the repair"
}
has_sums() { fs_mount "$X"; tree_sums "$X" | diff "$T/sums" - || die "$1"; }

fs_up
resume
fs_mount "$X"
mkdir -p "$X/a/b" "$X/large"
head -c 9M /dev/urandom >"$X/a/b/long"; echo short >"$X/a/short"
for n in $(seq 50); do echo "$n" >"$X/large/$n"; done
mkdir "$X/a/.snap/first"
sync "$X"; flush a
# These are only in the journal.
mkdir "$X/late"; echo late >"$X/late/file"; ln "$X/a/short" "$X/late/link"; ln -s file "$X/late/symlink"; rm "$X/large/50"
tree_sums "$X" >"$T/sums"
fs_umount "$X"
stop

say "the journal, the purge queue and the tables can be read"
journal_tool journal inspect | grep -q 'integrity: OK' || die "the journal: $(cat "$T/tools.log")"
journal_tool --journal purge_queue journal inspect | grep -q 'integrity: OK' || die "the purge queue: $(cat "$T/tools.log")"
journal_tool event get list | grep -q 'late/file' || die "no event names late/file"
same "$(table_tool show snap | jq -r '.snapserver.snaps[].name')" first "the table of snapshots"
same "$(table_tool show inode | jq '."0".result')" 0 "the table of inode numbers"
same "$(table_tool show session | jq '."0".result')" 0 "the table of sessions"

say "the journal's names are recovered and the journal is reset"
journal_tool event recover_dentries summary >/dev/null
journal_tool journal reset >/dev/null
table_tool reset session >/dev/null
resume
# The backtraces of those names were still to be written.
repair
has_sums "names differ after the journal's reset"
echo new >"$X/new"; tree_sums "$X" >"$T/sums"
lost=$(printf '%x.00000000' "$(stat -c %i "$X/a/b")")
fs_umount "$X"; flush a
stop

say "an emptied directory object is damage, and is rebuilt from the backtraces"
rados -p meta rm "$lost"
resume
fs_mount "$X"
expect_fail 1 'Input/output error' cat "$X/a/b/long"
same "$(ceph tell mds.a damage ls 2>/dev/null | jq -r '.[] | .damage_type + " " + .path')" "dir_frag /a/b"
fs_umount "$X"; flush a
stop
for pass in "scan_extents data" "scan_inodes --force-corrupt data" scan_links; do
  # shellcheck disable=SC2086
  cephfs-data-scan $pass 2>>"$T/tools.log" || die "cephfs-data-scan $pass: $(tail "$T/tools.log")"
done
resume
repair
# The scan cannot know a file's mode.
fs_mount "$X"; chmod 644 "$X/a/b/long"; fs_umount "$X"
has_sums "names differ after the scan"
fs_umount "$X"

say "a journal with an export to another rank is refused, and nothing is written"
flush a
stop
last=$(rados -p meta ls | grep '^200\.' | sort | tail -n 1)
rados -p meta get "$last" "$T/journal"
/usr/bin/python3 - "$T/journal" "$((16#${last#200.} << 22))" <<'PY'
import struct, sys
event = struct.pack("<IBBII", 0, 1, 1, 4, 3)
with open(sys.argv[1], "ab") as journal:
    position = int(sys.argv[2]) + journal.tell()
    journal.write(struct.pack("<QI", 0x3141592653589793, len(event)) + event + struct.pack("<Q", position))
PY
rados -p meta put "$last" "$T/journal"
metadata() { rados -p meta ls | sort | while read -r name; do rados -p meta stat2 "$name"; done; }
metadata >"$T/before"
ceph fs set $FS joinable true 2>/dev/null
"$LOLIGO" mds -f -i a --keyring "$T/mds.a/keyring" --log-file "$T/mds.a/log" --admin-socket "$T/mds.a/asok" >"$T/refusal" 2>&1 &
MDS_PID[a]=$!
await 30 "our MDS leaves" is_gone "${MDS_PID[a]}"
grep -q 'several ranks' "$T/refusal" "$T/mds.a/log" || die "it said: $(cat "$T/refusal")"
metadata | diff "$T/before" - || die "the metadata pool has changed"
say "done"
