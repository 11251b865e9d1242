#!/usr/bin/env bash
# Many more files than the cache holds. All are listed once, and our MDS grows by at most 1.5 times its limit.
# limit-seconds: 900
# loligo-only
# needs-stock-mds
# shellcheck source=tests/clients/fs/cases/lib.sh
. "$(dirname "$0")/lib.sh"
FILES=${FILES:-200000}
LIMIT_MIB=${LIMIT_MIB:-64}
memory_kib() { awk -v field="$1:" '$1 == field {print $2}' "/proc/${MDS_PID[a]}/status"; }

serve "$MDS" --mds-cache-memory-limit $((LIMIT_MIB << 20)); fs_mount "$X"; mkdir "$X/d"
idle=$(memory_kib VmRSS)
say "X creates $FILES files"
load create "$X/d" "$FILES"
say "X lists and stats them"
load stat "$X/d" "$FILES"
grown=$((($(memory_kib VmHWM) - idle) >> 10))
say "at its peak the MDS had grown by $grown MiB, with a limit of $LIMIT_MIB"
[ "$MDS" = stock ] || [ $grown -le $((LIMIT_MIB * 3 / 2)) ] || die "the cache outgrew its limit"
say "ok"
