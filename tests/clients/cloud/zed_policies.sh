#!/usr/bin/env bash
# The table against which cloud-core's tests walk all routes has the verdicts of Zed's default policies.
# needs-debian: python3-keystone python3-glance python3-cinder python3-neutron python3-nova python3-placement
# needs-debian: python3-barbican python3-octavia
# loligo-only
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"

/usr/bin/python3 -B "$(dirname "$0")/zed_policies.py"
say ok
