#!/usr/bin/env bash
# `ceph fs quiesce`: clients write to three subvolumes, whose snapshots must show one moment. The steps are in quiesce.py.
# Then the command lines of Ceph 16, Ceph 20 and ours, a writer that has stopped, and a failover.
# limit-seconds: 400
# loligo-only
# needs-stock-mds
# needs-ceph-20
# shellcheck source=tests/clients/fs/lib.sh
. "$(dirname "$0")/lib.sh"
step() { /usr/bin/python3 -B "$(dirname "$0")/quiesce.py" "$@"; }

fs_up
mds_start a; await_active a
ceph fs subvolumegroup create $FS csi
ceph fs subvolume create $FS one
for name in two three; do ceph fs subvolume create $FS $name --group_name csi; done

say "snapshots of three subvolumes under three writers"; step consistent
say "the calls of ceph-csi"; step csi
say "bad members and missing rights"; step refusals

ceph_16() { command ceph "$@"; }
ceph_20() {
  # shellcheck disable=SC2016  # The inner shell expands these.
  unshare --mount sh -ec 'mount --rbind /dev "$0/dev"; mount -t tmpfs none "$0/tmp"; exec chroot "$0" "$@"' "$CEPH_20" \
    /usr/bin/ceph --conf /dev/null --mon-host "$(sed -n 's/^mon host *= *//p' "$CEPH_CONF")" --key "$(ceph auth get-key client.admin)" "$@"
}
state() { jq -r '.sets[].state.name'; }
for program in ceph ceph_16 ceph_20; do
  say "$($program --version)"
  quiesce=("$program" fs quiesce "$FS" --set-id "$program")
  same "$("${quiesce[@]}" one csi/two --timeout 60 --expiration=60.5 --await | state)" QUIESCED
  same "$("${quiesce[@]}" --include three --group_name csi --await-for 60 | jq -c '.sets[] | [.expiration, (.members | length)]')" '[60.5,3]'
  version=$("${quiesce[@]}" --exclude one | jq '.sets[].version')
  expect_fail 116 "Error ESTALE" "${quiesce[@]}" --release --if-version 1
  same "$("${quiesce[@]}" --release --await --if-version "$version" | state)" RELEASED
  same "$("${quiesce[@]}" --cancel 2>/dev/null | state)" RELEASED "the set beside an error"
  same "$($program fs quiesce $FS --leader 2>/dev/null)" "mds.$(mds_gid a)"
  same "$($program tell mds.$FS:0 quiesce db /volumes --set-id "$program" --reset --await 2>/dev/null | state)" QUIESCED
  $program fs quiesce $FS --cancel --all >/dev/null
  same "$($program fs quiesce $FS --query --all | jq -r ".sets.$program.state.name")" CANCELED
done

say "at the MDS itself, only \`allow *\` may quiesce"
ceph auth get client.reader -o "$T/reader.keyring" 2>/dev/null
expect_fail 13 EACCES ceph --id reader -k "$T/reader.keyring" tell mds.$FS:0 quiesce db / --timeout 9

say "a writer that has stopped"
X=$T/x
fs_mount "$X" -r "$(ceph fs subvolume getpath $FS one)"
# A process of its own holds the file: each command of this shell would wait for the client, to close it.
mkfifo "$T/lines"
cat "$T/lines" >"$X/open" & writer=$!
exec {lines}>"$T/lines"
echo before >&$lines
await 30 "the line is written" test -s "$X/open"
kill -STOP "${CLIENT_PID[$X]}"
expect_fail 110 "TIMEDOUT: .* was not quiesced" ceph fs quiesce $FS one --set-id stopped --timeout 2 --expiration 300 --await
kill -CONT "${CLIENT_PID[$X]}"
same "$(ceph fs quiesce $FS one --set-id stopped --reset --timeout 60 --await | state)" QUIESCED

say "a failover ends the set, and its release fails"
is_waiting() { ceph tell mds.$FS:0 ops | grep -q "end of a quiesce set"; }
mkdir "$X/late" & blocked=$!
await 30 "mkdir waits" is_waiting
mds_start b {lines}>&-
mds_kill a; ceph mds fail a 2>/dev/null
await_active b
wait $blocked
expect_fail 2 "there is no set" ceph fs quiesce $FS --set-id stopped --release --await
echo after >&$lines
exec {lines}>&-
wait $writer
same "$(xargs <"$X/open")" "before after"
say ok
