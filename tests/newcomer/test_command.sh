#!/usr/bin/env bash
# The README's test command passes for a user without root and without a network, and runs enough tests.
set -euo pipefail
cd "$(dirname "$0")/../.."

TESTS_MIN=2500

log=$(mktemp)
trap 'rm -f "$log"' EXIT

cargo fetch --locked
tests/newcomer/as_user.sh --offline cargo test --workspace --locked | tee "$log"

passed=$(awk '/^test result: ok/ { sum += $4 } END { print sum }' "$log")
echo "$passed tests have passed"
[ "$passed" -ge $TESTS_MIN ]
