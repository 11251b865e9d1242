#!/usr/bin/env bash
# The `console` blocks of the manual's guides work, and print what their pages show.
# Arguments choose pages, as in `guides.sh storage/rbd.md`.
# loligo-only
# needs-openstack
# needs-octavia
# needs-iscsi
# needs-s3-client
# needs-debian: nfs-ganesha nfs-ganesha-ceph python3-barbicanclient python3-bcrypt python3-swiftclient jq curl openssl qemu-utils
# limit-seconds: 3600
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/nfs/lib.sh
. "$(dirname "$0")/../nfs/lib.sh"

# A guide's setup may start a stand-in from this folder.
CLIENT_TESTS=$(realpath "$(dirname "$0")/..")
export CLIENT_TESTS

ln -s "$LOLIGO" "$T/loligo"
PYTHONPATH=$(dirname "$0")/../cloud/support \
  unshare --mount /usr/bin/python3 -B "$(dirname "$0")/guides.py" "$T" "$@"
say ok
