#!/usr/bin/env bash
# One gateway: its commands, CHAP, discovery, digests, growth, revocation and limits, and QEMU's initiator.
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
/usr/bin/python3 -B "$(dirname "$0")/gateway.py"
