# shellcheck shell=bash
# The data and the clients of a cluster that `loligo takeover` works on, and the command under random kills.
# shellcheck source=tests/clients/takeover/support/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

RANDOM=${SEED:=$RANDOM}
say "SEED=$SEED"
STATE=$T/state
# shellcheck disable=SC2034 # The scripts use it.
NEW_OSDS=(--osd h1:/srv/a --osd h2:/srv/a --osd h3:/srv/a)
cp "$SUPPORT/contents.py" "$D"
# Each host gets the program, and each command hashes it.
strip -o "$T/loligo" "$LOLIGO"
LOLIGO=$T/loligo

takeover() { timeout $((300 * PATIENCE)) "$LOLIGO" takeover --state "$STATE" "$@"; }
status_of() { takeover status --json | json "d['$1']"; }
contents() { stock python3 -W ignore "$D/contents.py" "$@"; }

# killed_again_and_again COMMAND...: kills it after a random time, whose limit grows, until it ends by itself.
killed_again_and_again() {
  local kills=0 limit=8 tenths status
  while :; do
    tenths=$((limit / 2 + RANDOM % limit))
    limit=$((limit * 3 / 2))
    status=0
    { timeout -s KILL "$((tenths / 10)).$((tenths % 10))" "$LOLIGO" takeover --state "$STATE" "$@" 2>&1; } 2>/dev/null || status=$?
    [ $status = 137 ] || break
    kills=$((kills + 1))
    # timeout dies by its own signal, perhaps before the command has released its lock.
    [ ! -d "$STATE" ] || flock "$STATE" true
    # A roll-back that has ended leaves no journal.
    [ "$1" = start ] || [ -e "$STATE/journal.json" ] || { status=0; break; }
  done
  same $status 0 "the exit status of $1"
  say "$1 was killed $kills times"
}

# Each session with a host checks the installed program's digest. A build for tests is large, so hosts remember a match.
remember_digests() {
  local host
  for host in "${HOSTS[@]}"; do
    on "$host" sh -c 'cat >/usr/sbin/sha256sum; chmod +x /usr/sbin/sha256sum' <<'SCRIPT'
#!/bin/sh
[ "$1" = -c ] || exec /usr/bin/sha256sum "$@"
read -r line
mark=/run/matched.${line%% *}
[ -e "$mark" ] || { echo "$line" | /usr/bin/sha256sum "$@" && touch "$mark"; }
SCRIPT
  done
}

fill_cluster() {
  local pool
  remember_digests
  ceph config set mon mon_allow_pool_delete true
  ceph config set osd osd_max_backfills 3
  ceph config-key set site/note kept
  ceph osd erasure-code-profile set two-one k=2 m=1 crush-failure-domain=host
  for pool in vms base objects; do ceph osd pool create $pool 2; done
  ceph osd pool create shards 2 2 erasure two-one
  ceph osd pool set shards allow_ec_overwrites true
  for pool in vms base shards; do ceph osd pool application enable $pool rbd; done

  ceph osd pool application enable objects own
  ceph osd pool application set objects own colour blue
  ceph osd pool set objects size 2
  ceph osd pool set objects compression_mode aggressive
  ceph osd pool set objects nodelete true
  ceph osd pool set-quota objects max_objects 1000
  ceph osd pool set base pg_autoscale_mode warn

  ceph auth get-or-create client.guest mon 'profile rbd' \
    osd 'profile rbd pool=vms, profile rbd-read-only pool=base, profile rbd pool=shards' >>"$D/keyring"
  contents fill
  fio_once vms/kid 1
  await_clean_pgs
}

# The cluster as its operator has set it up, without the ids of pools and OSDs.
settings() {
  ceph osd pool ls detail -f json | json '*sorted(str([p[k] for k in (
    "pool_name", "type", "size", "min_size", "crush_rule", "pg_num", "pg_autoscale_mode", "quota_max_objects", "options",
    "erasure_code_profile", "application_metadata")] + [f for f in p["flags_names"].split(",") if "snaps" not in f])
    for p in d if not {"mgr", "mgr_devicehealth"} & set(p["application_metadata"])), sep="\n"'
  ceph osd crush dump | json 'sorted(b["name"] for b in d["buckets"] if "~" not in b["name"]), [r["rule_name"] for r in d["rules"]]'
  ceph auth get client.guest 2>/dev/null
  ceph config get osd osd_max_backfills
  ceph config-key get site/note 2>/dev/null
  ceph config-key ls | grep loligo/takeover || :
}

# expect_unchanged FILE COMMAND...: the command prints what it has printed into the file.
expect_unchanged() {
  "${@:2}" >"$T/now"
  [ -s "$T/now" ] || die "${*:2} prints nothing"
  diff "$1" "$T/now" || die "${*:2} has changed"
}

# This machine's fio with the librbd of the cluster's release. The guest may use only its own pools, by their names.
guest_fio() {
  local libraries
  libraries=$CEPH_ROOT/usr/lib/$(uname -m)-linux-gnu
  exec "$libraries"/ld-linux*.so.? --library-path "$libraries:$libraries/ceph" "$(command -v fio)" \
    --name=guest --ioengine=rbd --clientname=guest --pool="${1%/*}" --rbdname="${1#*/}" --rw=randwrite --bs=16k \
    --verify=crc32c --verify_fatal=1 --verify_state_save=0 --output-format=json "${@:2}"
}
# fio_once IMAGE SEED [FLAGS]: writes and verifies the second MiB.
fio_once() { (guest_fio "$1" --offset=1M --size=1M --randseed="$2" "${@:3}") >"$T/once.json" || die "fio: $(head "$T/once.json")"; }

is_open() { ours rbd status "$1" | grep -q watcher=; }
# A guest writes and verifies an image, and another client a file, until clients_stop.
clients_start() {
  guest_fio vms/disk --time_based --runtime=1d --rate_iops=20 --verify_backlog=16 --output="$T/fio.json" >"$T/fio.out" 2>&1 &
  fio_pid=$!
  rm -f "$D/stop" "$D/mounted"
  env -u TMPDIR PATH=/usr/sbin:/usr/bin chroot "$T/ceph" python3 "$D/contents.py" churn "$D" &
  churn_pid=$!
  wait_until $((60 * PATIENCE)) "fio does not open its image" is_open vms/disk
  wait_until $((60 * PATIENCE)) "the file system is not mounted" test -e "$D/mounted"
}
clients_stop() {
  kill -INT "$fio_pid" || die "fio has ended: $(cat "$T/fio.out" "$T/fio.json")"
  wait "$fio_pid" || :
  touch "$D/stop"
  wait "$churn_pid" || die "the file system's client has failed"
  fio_pid='' churn_pid=''

  sed -n '/^{/,$p' "$T/fio.json" | json '*[(j["error"], j["write"]["total_ios"], j["read"]["total_ios"],
    max(j[way]["clat_ns"]["max"] for way in ("read", "write")) // 10**6) for j in d["jobs"]][0]' >"$T/fio.counts"
  local error writes reads longest
  read -r error writes reads longest <"$T/fio.counts"
  same "$error" 0 "fio's error ($(cat "$T/fio.out"))"
  [ "$reads" -gt 0 ] || die "fio has verified nothing"
  say "fio wrote $writes blocks and verified $reads; its longest wait was $longest ms"
}

leave_clients() {
  local status=$? pid
  set +e
  for pid in ${fio_pid:-} ${churn_pid:-} ${switch_pid:-}; do kill -9 "$pid" 2>/dev/null; done
  return $status
}
trap 'leave_clients; leave_cluster' EXIT
