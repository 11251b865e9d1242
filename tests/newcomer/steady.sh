#!/usr/bin/env bash
# steady.sh [RUNS] [CI_RUNS]: beside a busy loop, the test command passes 20 times in a row, and CI's other tests 5 times.
# The two series run side by side, so each is further load for the other.
set -euo pipefail
cd "$(dirname "$0")/../.."

runs=${1:-20}
ci_runs=${2:-5}

# series NAME COUNT COMMAND...
series() {
  local name=$1 count=$2 run
  shift 2

  for ((run = 1; run <= count; run++)); do
    echo "-- $name, run $run of $count"
    "$@"
  done
  echo "-- $name passed $count times in a row"
}

cargo test --workspace --locked --no-run

while :; do :; done &
busy=$!
trap 'kill $busy' EXIT

series "the test command" "$runs" cargo test --workspace --locked --quiet &
tests=$!
series "CI's other tests" "$ci_runs" cargo xtask test --except rust --except lint --except clippy &
others=$!

status=0
wait "$tests" || status=$?
wait "$others" || status=$?
exit "$status"
