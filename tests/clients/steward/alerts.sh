#!/usr/bin/env bash
# Alerts to a real Alertmanager and to mocks of the chats, heartbeats, empty schedules, and stores' verification.
# With LOLIGO_LONG=1 also an Alertmanager that restarts, a steward that was away, and a lost quorum.
# loligo-only
# needs-debian: prometheus-alertmanager openssl python3-aiosmtpd
# limit-seconds: 400
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/steward/lib.sh
. "$(dirname "$0")/lib.sh"

own_cluster --osds 1 --steward
PATH=$(dirname "$LOLIGO"):$PATH /usr/bin/python3 "$HERE/alerts.py"
say ok
