#!/usr/bin/env bash
# The program has each release's commands and flags, and the client library has each release's C functions.
# loligo-only
# needs-client-lib
# limit-seconds: 120
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
RELEASES=$(dirname "$0")/../../releases

say "C functions"
sort -u "$RELEASES"/*/c-functions.txt >"$T/released"
for name in librados.so.2 librbd.so.1; do
  nm --dynamic --defined-only --format=just-symbols "${CLIENT_LIB:?}/$name" | sort >"$T/exported"
  same "$(comm -23 "$T/released" "$T/exported" | xargs)" "" "released functions that $name lacks"
done

say "commands and flags"
/usr/bin/python3 -B "$RELEASES/commands.py" "${LOLIGO:?}" || die "released commands or flags are lost"
say ok
