#!/usr/bin/env bash
# A handover and a commit are killed halfway, with their cloud, or lose their source. No record and no disk is lost.
# loligo-only
# needs-debian: python3-bcrypt
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$here/../lib.sh"

# Sockets lie below it, so its path must be short.
home=$(mktemp -d /tmp/mock.XXXXXX)
trap '"$LOLIGO" down --dir "$home/cloud" >/dev/null 2>&1 || :; rm -rf "$T" "$home"' EXIT
unset CEPH_CONF
PYTHONPATH=$here/..${PYTHONPATH:+:$PYTHONPATH} /usr/bin/python3 -B "$here/interruptions.py" "$home"
say ok
