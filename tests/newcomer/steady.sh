#!/usr/bin/env bash
# steady.sh [RUNS] [CI_RUNS]: beside a busy loop, the test command passes 20 times in a row, and CI's other tests 5 times.
set -euo pipefail
cd "$(dirname "$0")/../.."

runs=${1:-20}
ci_runs=${2:-5}

cargo test --workspace --locked --no-run

while :; do :; done &
busy=$!
trap 'kill $busy' EXIT

for ((run = 1; run <= runs; run++)); do
  echo "-- the test command, run $run of $runs"
  cargo test --workspace --locked --quiet
done

for ((run = 1; run <= ci_runs; run++)); do
  echo "-- CI's other tests, run $run of $ci_runs"
  cargo xtask test --except rust --except lint --except clippy
done
