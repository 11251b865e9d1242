#!/usr/bin/env bash
# Two gateways: two initiators count by COMPARE AND WRITE through different portals; a frozen and a killed
# gateway are fenced, and the other takes over with data and reservations.
# runs-alone
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
/usr/bin/python3 -B "$(dirname "$0")/takeover.py"
