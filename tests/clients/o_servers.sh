#!/usr/bin/env bash
# The stock `openstack` client with our compute service: a host without a hypervisor, servers from images and volumes, everything that can be done to them, and what lies in RBD meanwhile.
# limit-seconds: 400
# loligo-only
# needs-openstack
. "$(dirname "$0")/lib.sh"
HERE=$(cd "$(dirname "$0")" && pwd)
cloud_up
seq 100000 >"$T/file"
/usr/bin/python3 -B "$HERE/o_servers.py" "$T/c" "$LOLIGO" "$T"
say "nothing is left in RBD"
cloud_left_nothing
say "ok"
