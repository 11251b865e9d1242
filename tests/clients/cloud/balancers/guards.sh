#!/usr/bin/env bash
# A tenant's load balancers send nothing into a host's tunnels, and join no uplink that is unsafe.
# loligo-only
# limit-seconds: 240
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../../lib.sh"
# shellcheck source=tests/clients/cloud/balancers/lib.sh
. "$(dirname "$0")/lib.sh"

in_lab guards.py
