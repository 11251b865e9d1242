#!/usr/bin/env bash
# Real traffic through load balancers: weights, monitors, persistence, L7 policies and a drain.
# loligo-only
# limit-seconds: 240
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../../lib.sh"
# shellcheck source=tests/clients/cloud/balancers/lib.sh
. "$(dirname "$0")/lib.sh"

in_lab traffic.py
