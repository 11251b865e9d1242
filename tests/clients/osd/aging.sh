#!/usr/bin/env bash
# After years of snapshots and 100,000 epochs, a removal, a map and a start cost what they did at a tenth of that age.
# They may cost 1.5 times as much. EPOCHS scales it down, and SAMPLES is how often each cost is measured.
# limit-seconds: 3600
# loligo-only
# runs-alone
# shellcheck source=tests/clients/osd/support/aging.sh
. "$(dirname "$0")/support/aging.sh"

EPOCHS=${EPOCHS:-100000}

# measure_at EPOCH FILE
measure_at() {
  say "ageing to epoch $1"
  aging age "$1"
  wait_for_few_maps
  settle

  say "measuring"
  aging costs >"$2"
  settle
  aging check
}

young_cluster
measure_at $((EPOCHS / 10)) "$T/young.json"
measure_at "$EPOCHS" "$T/old.json"
costs_as_little "$T/young.json" "$T/old.json"
say ok
