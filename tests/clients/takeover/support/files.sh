# shellcheck shell=bash
# A file system and plain pools move to loligo's OSDs, back, and there again, by commands that are killed at random
# points. Ceph's own libraries must read the same before and after each move, in every snapshot too.
#
#   HAS_VOLUMES  true if the manager has the module `volumes`
#   HAS_CHARMAP  true if the release has case-insensitive directories
# shellcheck source=tests/clients/takeover/support/data.sh
. "$(dirname "${BASH_SOURCE[0]}")/data.sh"

files() { stock python3 "$D/files.py" "$@"; }
describe() {
  files describe
  ceph fs get fs -f json | json 'd["id"], [d["mdsmap"][key] for key in ("flags", "max_file_size", "session_timeout")]'
  ceph osd pool get fs.meta recovery_priority
  ceph fs get fs -f json | json 'list(d["mdsmap"]["required_client_features"])'
}
remember() { describe >"$T/expected"; }
is_as_remembered() {
  describe >"$T/found"
  diff "$T/expected" "$T/found" >"$T/diff" || die "$1, the contents differ: $(head -20 "$T/diff")"
  say "$1, $(wc -l <"$T/found") lines are the same"
}
pools_of_fs() { ceph fs get fs -f json | json 'd["mdsmap"]["metadata_pool"], d["mdsmap"]["data_pools"]'; }
has_subvolume() { ceph fs subvolume snapshot ls fs volume 2>/dev/null | grep -q monday; }

say "a cluster with a file system and plain pools"
cluster_up
remember_digests
cp "$SUPPORT/files.py" "$D"
ceph config set mon mon_allow_pool_delete true
ceph config set mds mds_bal_split_size 100
# From Ceph 19 on, such a journal has many minor segments.
ceph config set mds mds_log_events_per_segment 16
file_system_up fs
ceph osd erasure-code-profile set small k=2 m=1 crush-failure-domain=host
for pool in fs.coded appended; do ceph osd pool create $pool 2 2 erasure small; done
for pool in fs.fast named managed; do ceph osd pool create $pool 2; done
for pool in named managed appended; do ceph osd pool application enable $pool own; done
ceph osd pool set fs.coded allow_ec_overwrites true
for pool in fs.fast fs.coded; do ceph fs add_data_pool fs $pool; done
ceph fs set fs max_file_size $((1 << 42))
ceph fs set fs session_timeout 90
ceph osd pool set fs.meta recovery_priority 7
ceph fs required_client_features fs add reply_encoding
ceph fs authorize fs client.web /a rw >"$D/web.keyring"
if $HAS_VOLUMES; then
  ceph fs subvolume create fs volume --size 100000000 --pool_layout fs.fast --namespace-isolated
  ceph fs subvolume snapshot create fs volume monday
fi
files fill
files change 1
OLD_POOLS=$(pools_of_fs)
await_clean_pgs

say "the survey names what cannot come"
ceph fs set fs max_mds 2 --yes-i-really-mean-it
expect_fail 1 "several ranks" takeover start --dry-run "${NEW_OSDS[@]}"
ceph fs set fs max_mds 1 --yes-i-really-mean-it
has_one_rank() { [ "$(ceph fs get fs -f json | json 'd["mdsmap"]["in"]')" = "[0]" ]; }
wait_until $((120 * PATIENCE)) "the second rank does not stop" has_one_rank
ceph tell mds.fs:0 flush journal >/dev/null
if $HAS_CHARMAP; then
  files fold-case
  expect_fail 1 "case-insensitive" takeover start --dry-run "${NEW_OSDS[@]}"
  files unfold-case
  ceph tell mds.fs:0 flush journal >/dev/null
fi

say "the first copy, while a client writes"
touch "$D/churning"
files churn "$D/churning" >"$T/churn" &
churn_pid=$!
wait_until $((60 * PATIENCE)) "the client does not write" test -s "$T/churn"
killed_again_and_again start --forget-stopped-ranks "${NEW_OSDS[@]}"
expect_fail 1 "It is mounted.*user admin, host" takeover switch
rm "$D/churning"
wait $churn_pid

say "the switch"
# Objects come, enter a snapshot and go again between two passes.
files change 2
files change 3
remember
killed_again_and_again switch
[ "$(pools_of_fs)" != "$OLD_POOLS" ] || die "the file system is on its old pools"
is_as_remembered "after the switch"
if $HAS_VOLUMES; then wait_until $((120 * PATIENCE)) "the manager does not find the subvolume" has_subvolume; fi

say "the way back keeps what was written since"
files change 4
remember
killed_again_and_again roll-back
same "$(pools_of_fs)" "$OLD_POOLS" "the pools after the roll-back"
is_as_remembered "after the roll-back"

say "once more, and on to loligo's MDS"
takeover start "${NEW_OSDS[@]}"
takeover switch
files change 5
remember
takeover commit --yes-i-really-mean-it
ceph mds metadata | grep -q loligo || die "loligo's MDS does not serve: $(ceph mds metadata)"
is_as_remembered "under loligo's MDS"
files change 6

say "a client's key still opens its directory, and a scrub finds nothing"
stock python3 - "$D/web.keyring" <<'PYTHON'
import sys, cephfs
fs = cephfs.LibCephFS(conffile="", auth_id="web", conf={"keyring": sys.argv[1]})
fs.mount(b"/a", "fs")
assert len(fs.read(fs.open("relocated", "r"), 0, 2000)) == 1000
fs.shutdown()
PYTHON
ceph tell mds.fs:0 flush journal >/dev/null
ceph tell mds.fs:0 scrub start / recursive >/dev/null
is_scrubbed() { ceph tell mds.fs:0 scrub status | grep -q "no active scrubs"; }
wait_until $((60 * PATIENCE)) "the scrub does not end" is_scrubbed
same "$(ceph tell mds.fs:0 damage ls | json d)" "[]" "the damage"
say ok
