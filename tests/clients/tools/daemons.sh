#!/usr/bin/env bash
# Each daemon that the program lists is whole: it has a unit that restarts it, survives log rotation, ends at
# SIGTERM without its pid file, and is missed by a health check. Only LOLIGO_LONG=1 waits for the slow checks.
# loligo-only
# needs-debian: nfs-ganesha nfs-ganesha-ceph
# limit-seconds: 600
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/steward/lib.sh
. "$(dirname "$0")/../steward/lib.sh"
# shellcheck source=tests/clients/nfs/lib.sh
. "$(dirname "$0")/../nfs/lib.sh"

dpkg-deb --extract "$("$LOLIGO" package --uncompressed --out "$T")" "$T/package"
own_cluster --mons "$([ -n "${LOLIGO_LONG:-}" ] && echo 3 || echo 1)" --osds 1 --nfs --s3 --steward
/usr/bin/python3 "$(dirname "$0")/daemons.py"
say ok
