#!/usr/bin/env bash
# libiscsi's iscsi-test-cu on two gateways and on tgt: we fail no test, and pass those that tgt passes.
# loligo-only
# needs-iscsi
# limit-seconds: 400
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
/usr/bin/python3 -B "$(dirname "$0")/conformance.py"
