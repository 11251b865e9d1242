#!/usr/bin/env bash
# Each holder that only a cluster shows meets each action that destroys an image: see holders.py.
# loligo-only
# limit-seconds: 1200
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/steward/lib.sh
. "$(dirname "$0")/../steward/lib.sh"

own_cluster --osds 1 --osd-size 8G --cloud --fake-hypervisor --fake-vcpus 256 --fake-memory 256G --steward
/usr/bin/python3 "$HERE/../cloud/holders.py"
say ok
