#!/usr/bin/env bash
# The API tests of Debian's octavia-tempest-plugin, against a host with a real agent.
# loligo-only
# needs-octavia
# limit-seconds: 1500
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../../lib.sh"
# shellcheck source=tests/clients/cloud/balancers/lib.sh
. "$(dirname "$0")/lib.sh"

for version in 4 6; do in_lab octavia_tempest.py $version "$@"; done
