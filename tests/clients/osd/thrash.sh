#!/usr/bin/env bash
# `ceph_test_rados` finds no difference while an operator stops OSDs, replaces disks and changes pools for half an hour.
# MINUTES shortens it, and RATE is each pool's operations a second. SEED repeats the operator's draws, not their timing.
# limit-seconds: 3000
# loligo-only
# needs-ceph-18
# shellcheck source=tests/clients/osd/support/faults.sh
. "$(dirname "$0")/support/faults.sh"

MINUTES=${MINUTES:-30}
RATE=${RATE:-20}
SEED=${SEED:-$RANDOM}
RANDOM=$SEED

OSDS=(0 1 2 3 4 5)
POOLS=(replicated appends overwrites)
# The process of each pool's model.
declare -A MODELS
# The OSDs that are `stopped` or `frozen`.
declare -A AWAY=()
REPLACED=0

# pick WORD...: one of them, in $PICKED. A subshell would not follow the seed.
pick() {
  local words=("$@")
  PICKED=${words[RANDOM % $#]}
}

# start_model POOL FLAG...: the weights are those of Ceph's suite `rados/thrash`, for small objects.
start_model() {
  local libraries
  libraries=$CEPH_18/usr/lib/$(uname -m)-linux-gnu
  touch "$T/$1.operations"
  /usr/bin/python3 -B "$OSD_SUPPORT/pace.py" "$RATE" "$T/$1.operations" \
    "$libraries"/ld-linux*.so.? --library-path "$libraries:$libraries/ceph" "$CEPH_18/usr/bin/ceph_test_rados" \
    --pool "$@" --max-seconds $((MINUTES * 60)) --max-ops 100000000 --max-in-flight 8 \
    --objects 50 --size 60000 --min-stride-size 4000 --max-stride-size 20000 \
    --op read 100 --op append 50 --op delete 50 --op copy_from 50 --op setattr 25 --op rmattr 25 \
    --op snap_create 50 --op snap_remove 50 --op rollback 50 &
  MODELS[$1]=$!
}
operations() { wc -l <"$T/$1.operations"; }

# Forgets the models that have ended well.
check_processes() {
  local pool id
  for pool in "${!MODELS[@]}"; do
    has_ended "${MODELS[$pool]}" || continue
    wait "${MODELS[$pool]}" || die "the model of $pool has failed, with the seed $SEED"
    unset "MODELS[$pool]"
  done

  for id in "${OSDS[@]}"; do
    [ "${AWAY[$id]:-}" = stopped ] || ! has_ended "$(pid_of "osd.$id")" || die "osd.$id has died, with the seed $SEED"
  done
}
has_reached() {
  check_processes
  [ -z "${MODELS[$1]:-}" ] || (($(operations "$1") >= $2))
}
models_go_on() {
  local pool
  for pool in "${POOLS[@]}"; do soon "the model of $pool stands still" has_reached "$pool" $(($(operations "$pool") + 30)); done
}

# The operator's actions. One that does not apply just now does nothing.

order_cluster() {
  say "  $*"
  ceph "$@" 2>"$T/answer" || die "$(cat "$T/answer")"
}
# pick_victim: a running OSD, unless two are away.
pick_victim() {
  pick "${OSDS[@]}"
  ((${#AWAY[@]} < 2)) && [ -z "${AWAY[$PICKED]:-}" ]
}
# end_osd SIGNAL ID
end_osd() {
  say "  osd.$2 gets SIG$1"
  stop "$1" "osd.$2"
  AWAY[$2]=stopped
}
bring_back() {
  say "  osd.$1 returns"
  if [ "${AWAY[$1]}" = frozen ]; then signal CONT "osd.$1"; else daemon "osd.$1"; fi
  unset "AWAY[$1]"
}
# give_new_disk ID: its data is given up, so the caller must know that this is safe.
give_new_disk() {
  [ "${AWAY[$1]:-}" = stopped ] || end_osd KILL "$1"
  ceph osd down "$1" 2>/dev/null

  pick destroy purge
  order_cluster osd "$PICKED" "$1" --force
  replace_disk "$1" 1G
  unset "AWAY[$1]"
  REPLACED=$((REPLACED + 1))
}
is_safe_to_destroy() { ceph osd safe-to-destroy "$1" >/dev/null 2>&1; }

take_out() {
  pick "${OSDS[@]}"
  (($(ceph osd stat -f json | jq .num_in_osds) <= 4)) || order_cluster osd out "$PICKED"
}
take_in() {
  pick "${OSDS[@]}"
  order_cluster osd in "$PICKED"
}
reweight() {
  pick 0.5 0.7 0.9
  order_cluster osd reweight $((RANDOM % ${#OSDS[@]})) "$PICKED"
}
stop_if_allowed() {
  if pick_victim && ceph osd ok-to-stop "$PICKED" >/dev/null 2>&1; then end_osd TERM "$PICKED"; fi
}
take_out_and_stop() {
  if pick_victim && ceph osd ok-to-stop "$PICKED" >/dev/null 2>&1; then
    order_cluster osd out "$PICKED"
    end_osd TERM "$PICKED"
  fi
}
crash() {
  if pick_victim; then end_osd KILL "$PICKED"; fi
}
freeze() {
  pick_victim || return 0
  say "  osd.$PICKED is frozen"
  signal STOP "osd.$PICKED"
  AWAY[$PICKED]=frozen

  # Otherwise its peers report it, if it stays away for long enough.
  ((RANDOM % 2)) || order_cluster osd down "$PICKED"
}
revive() {
  ((${#AWAY[@]} > 0)) || return 0
  pick "${!AWAY[@]}"
  bring_back "$PICKED"
}
replace_if_allowed() {
  local id
  for id in "${OSDS[@]}"; do
    if is_safe_to_destroy "$id"; then
      give_new_disk "$id"
      return
    fi
  done
}
set_size() {
  pick 2 3 4
  order_cluster osd pool set replicated size "$PICKED"
  order_cluster osd pool set replicated min_size 2
}
set_min_size() {
  pick "replicated 1" "replicated 2" "appends 2" "appends 3" "overwrites 2" "overwrites 3"
  order_cluster osd pool set "${PICKED% *}" min_size "${PICKED#* }"
  case $PICKED in "replicated 1" | "appends 2" | "overwrites 2") HAD_NO_SPARE=1 ;; esac
}
set_pg_num() {
  pick "${POOLS[@]}"
  order_cluster osd pool set "$PICKED" pg_num $((3 + RANDOM % 6))
}
set_rule() {
  local pool
  pick "${POOLS[@]}"
  pool=$PICKED
  if [ "$pool" = replicated ]; then pick replicated_rule replicated_by_class; else pick "$pool" coded_by_class; fi
  order_cluster osd pool set "$pool" crush_rule "$PICKED"
}
scrub() {
  pick scrub deep-scrub
  say "  a $PICKED is ordered"
  ceph osd "$PICKED" all >/dev/null 2>&1
}
ACTIONS=(take_out take_in reweight stop_if_allowed take_out_and_stop crash crash freeze revive revive revive
  replace_if_allowed replace_if_allowed set_size set_min_size set_pg_num set_rule scrub)

is_healed() {
  check_processes
  pgs_match "$1" '^active\+clean(\+(scrubbing|deep|snaptrim|snaptrim_wait))*$'
}
wait_until_healed() { wait_until $((240 * PATIENCE)) "the PGs are not clean, with the seed $SEED" is_healed "$(epoch)"; }
is_up() { ! is_down "$1"; }

# heal [ID]: the cluster becomes clean, without that OSD.
heal() {
  local id pool
  for id in "${!AWAY[@]}"; do [ "$id" = "${1:-}" ] || bring_back "$id"; done
  for id in "${OSDS[@]}"; do
    if [ "$id" = "${1:-}" ]; then
      order_cluster osd out "$id"
    else
      soon "osd.$id does not boot" is_up "$id"
      ceph osd reweight "$id" 1 2>/dev/null
    fi
  done

  ceph osd pool set replicated size 3 2>/dev/null
  ceph osd pool set replicated min_size 2 2>/dev/null
  for pool in appends overwrites; do ceph osd pool set $pool min_size 3 2>/dev/null; done
  wait_until_healed
  models_go_on
}

# Begins and ends with a clean cluster.
round() {
  local absent
  HAD_NO_SPARE=0

  # Only a clean cluster is sure to survive a disk that dies without a warning.
  if ((RANDOM % 4 == 0)); then
    pick "${OSDS[@]}"
    give_new_disk "$PICKED"
  fi

  for _ in {1..8}; do
    pick "${ACTIONS[@]}"
    "$PICKED"

    # Some actions come at once, and others in the middle of a recovery.
    pick 0 0 0.3 1 3 6
    sleep "$PICKED"
    check_processes
  done

  # If each write had a copy to spare, the cluster must do without any one OSD.
  if ((${#AWAY[@]} > 0 && !HAD_NO_SPARE)); then
    pick "${!AWAY[@]}"
    absent=$PICKED
    say "  all but osd.$absent return"
    heal "$absent"
    soon "osd.$absent is never safe to destroy" is_safe_to_destroy "$absent"
    ((RANDOM % 2)) || give_new_disk "$absent"
  fi
  heal
}

is_at_rest() {
  ceph osd dump -f json | jq -e '[.removed_snaps_queue[].snaps[]] == [] and .pg_temp == []
    and (.pools | all(.pg_num == .pg_num_target and .pg_placement_num == .pg_num))' >/dev/null
}

say "six OSDs on hosts of their own, and the seed $SEED"
our up --dir "$D" --no-osds >/dev/null
cat >>"$CEPH_CONF" <<'END'
[osd]
crush location = root=default host=host$id
END
cluster_up --osds ${#OSDS[@]}

# Short logs bring backfills, and frequent beacons let the monitor trim maps.
ceph config set osd osd_min_pg_log_entries 20
ceph config set osd osd_max_pg_log_entries 60
ceph config set osd osd_beacon_report_interval 5
ceph config set global osd_heartbeat_grace 10
ceph config set global target_max_misplaced_ratio 1

for pool in appends overwrites; do coded_pool $pool 4 k=2 m=2; done
allow_overwrites overwrites
new_pool replicated 4

# A class has buckets of its own, so its rules place the PGs differently.
class=$(ceph osd crush class ls -f json | jq -er '.[0]')
ceph osd crush rule create-replicated replicated_by_class default host "$class"
ceph osd erasure-code-profile set by_class k=2 m=2 crush-device-class="$class"
ceph osd crush rule create-erasure coded_by_class by_class

# `setattr` and `rmattr` also change omap, where a pool has it.
start_model replicated --op write 100 --op write_excl 25 --op writesame 25
start_model appends --ec-pool --op append_excl 50
start_model overwrites --no-omap --no-sparse --op write 100
models_go_on

rounds=0
while ((${#MODELS[@]} > 0)); do
  rounds=$((rounds + 1))
  say "round $rounds"
  round
done
((rounds > 0)) || die "the models have ended before the operator began"
((REPLACED > 0 || MINUTES < 10)) || die "no disk was replaced, with the seed $SEED"

say "a deep scrub finds nothing"
wait_until $((600 * PATIENCE)) "snapshots are not purged, or PGs not split or merged" is_at_rest
settle
for pool in "${POOLS[@]}"; do scrub_pool "$pool"; done
if grep -E '(scrub|repair) [1-9][0-9]* errors' "$D"/log/*; then die "an earlier scrub has found errors"; fi

say "a cluster at rest makes no maps"
before=$(epoch)
sleep 15
same "$(epoch)" "$before" "the epoch"
check_processes

for pool in "${POOLS[@]}"; do say "$pool: $(operations "$pool") operations"; done
say "ok: $rounds rounds, $REPLACED new disks, $before epochs"
