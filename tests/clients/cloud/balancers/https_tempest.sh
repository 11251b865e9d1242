#!/usr/bin/env bash
# The tests of TLS in Debian's octavia-tempest-plugin, and the API tests of its barbican-tempest-plugin.
# loligo-only
# needs-octavia
# needs-debian: barbican-tempest-plugin python3-barbicanclient python3-h2 python3-httpx
# limit-seconds: 900
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../../lib.sh"
# shellcheck source=tests/clients/cloud/balancers/lib.sh
. "$(dirname "$0")/lib.sh"

in_lab https_tempest.py "$@"
