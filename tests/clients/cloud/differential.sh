#!/usr/bin/env bash
# Random calls of the cloud's six main services get the answers of stock Zed, or differ as listed.
# docs/develop/cloud-differential.md has the details.
# needs-stock-daemons
# needs-debian: keystone glance-common cinder-common nova-common placement-common neutron-common
# needs-debian: mariadb-server memcached python3-mysqldb python3-sqlalchemy-ext python3-memcache
# limit-seconds: 10800
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"

tests=$(cd "$(dirname "$0")/../.." && pwd)

# Each commit has seeds of its own, so a round tries new calls, and a failure can be repeated.
first=$((0x$(git -C "$tests" rev-parse --short=7 HEAD)))
export LOLIGO_SEEDS=${LOLIGO_SEEDS:-$first..$((first + 470))} PYTHONPATH=$tests
say "LOLIGO_SEEDS=$LOLIGO_SEEDS"

# Zed's ports are fixed, so it gets a network of its own.
unshare --net bash -c 'ip link set lo up && exec /usr/bin/python3 -B -m differential.cloud'
say ok
