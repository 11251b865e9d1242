#!/usr/bin/env bash
# Words that programs look for in answers (ceph-csi, Rook, Proxmox, Ansible, OpenStack, Nagios), and daemons that register with the manager.
# needs-stock-daemons
. "$(dirname "$0")/lib.sh"
reported() { [ "$(ceph pg dump osds --format json 2>/dev/null | json 'len(d["osd_stats"])')" -gt 0 ]; }
wait_until 30 "an OSD has reported" reported
say "every answer has the words that somebody looks for"
/usr/bin/python3 "$(dirname "$0")/z_words.py" "$(dirname "$0")/../../crates/mon/mon-core/tests/golden/words.tsv" || die "words are missing"
say "rbd-mirror with the rights that its manual gives it is seen, and gone when it ends"
ceph osd pool create mirrored 8 >/dev/null 2>&1; rbd pool init mirrored; rbd mirror pool enable mirrored image
same "$(rbd mirror pool status mirrored --format json | json 'd["summary"]["daemon_health"]')" UNKNOWN
ceph auth get-or-create client.rbd-mirror.z mon 'profile rbd-mirror' osd 'profile rbd' -o "$T/keyring"
rbd-mirror -f --id rbd-mirror.z --keyring "$T/keyring" --log-file "$T/log" --admin-socket "$T/asok" >"$T/out" 2>&1 & daemon=$!
trap 'kill -9 $daemon 2>/dev/null || true; rm -rf "$T"' EXIT
seen() { ceph -s | grep -qE '^    rbd-mirror: 1 daemon active \(1 hosts\)$'; }
# (It says WARNING: the pool has no peer.)
well() { [ "$(rbd mirror pool status mirrored --format json | json 'd["summary"]["daemon_health"]')" = WARNING ]; }
wait_until 60 "rbd-mirror is in ceph -s" seen
wait_until 60 "rbd mirror pool status knows of the daemon" well
same "$(ceph versions | json 'sum(d["rbd-mirror"].values())')" 1
kill $daemon; wait $daemon || true
gone() { ! ceph -s | grep -q rbd-mirror; }
wait_until 20 "rbd-mirror is gone from ceph -s" gone
ceph auth rm client.rbd-mirror.z >/dev/null 2>&1; ceph osd pool rm mirrored mirrored --yes-i-really-really-mean-it >/dev/null 2>&1
say "ok"
