#!/usr/bin/env bash
# OpenTofu makes a load balancer with two names, and renews a certificate under load.
# loligo-only
# downloads
# needs-debian: python3-cryptography openssl
# limit-seconds: 900
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../../lib.sh"
# shellcheck source=tests/clients/cloud/balancers/lib.sh
. "$(dirname "$0")/lib.sh"

TOFU=$(cd "$(dirname "$0")/../../../.." && pwd)/target/tools/openstack-tofu
[ -x "$TOFU/bin/tofu" ] || micromamba create -q -y -p "$TOFU" -c conda-forge opentofu terraform-provider-openstack
in_lab https_tofu.py "$TOFU"
