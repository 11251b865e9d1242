#!/usr/bin/env bash
# Real TLS through a load balancer: names, renewal under load, TLS to members, and where the keys are.
# loligo-only
# needs-debian: python3-cryptography openssl
# limit-seconds: 400
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../../lib.sh"
# shellcheck source=tests/clients/cloud/balancers/lib.sh
. "$(dirname "$0")/lib.sh"

in_lab https.py
