#!/usr/bin/env bash
# A cloud of release 0.2 grows to three members and three hosts, and each member does all work.
# loligo-only
# limit-seconds: 240
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/mixed/support/lib.sh
. "$HERE/../mixed/support/lib.sh"

D=$T/c
clean_up() {
  local status=$?
  [ $status = 0 ] || { tail -n 15 "$D"/log/{cloud,agent}* || :; echo "FAILED: $0 (exit $status)"; }
  "$LOLIGO" down --dir "$D" >/dev/null || :
  rm -rf "$T"
}
trap clean_up EXIT
up() { "$LOLIGO" up --dir "$D" "$@" >/dev/null; }
can_finalize() { ! "$LOLIGO" finalize --dir "$D" --dry-run | grep -q "waits for"; }
running() { "$LOLIGO" status --dir "$D" | awk '/^(agent|cloud)/ && $2 == "running" {print $1}' | xargs; }
ALL="agent agent.2 agent.3 cloud cloud.b cloud.c"

say "the cloud of 0.2 gets members only when it is finalized"
unpack 0.2
cp "$D/cloud.json" "$T/cloud.json"
expect_fail 1 "finalize the upgrade first" up --cloud --members 3
cmp "$D/cloud.json" "$T/cloud.json"
up
soon "all daemons have announced their level" can_finalize
"$LOLIGO" finalize --dir "$D"
agent=$(cat "$D/run/agent.pid")
up --cloud --members 3
same "$(cat "$D/run/agent.pid")" "$agent" "the agent's process"
python contents.py check "$D"
up --cloud --hosts 3 --fake-vcpus 48 --fake-memory 192G
same "$(running)" "$ALL"
expect_fail 1 "takes none away" up --cloud --members 1

PYTHONPATH=$HERE/.. /usr/bin/python3 -B "$HERE/up_members.py" "$D"

say "down, and up again"
"$LOLIGO" down --dir "$D" >/dev/null
same "$(running 2>/dev/null)" ""
up
same "$(running)" "$ALL"
"$LOLIGO" finalize --dir "$D" | grep -q "^cloud: .*nothing to finalize"
"$LOLIGO" down --dir "$D" >/dev/null

say "a new cloud"
D=$T/new
up --osds 1 --osd-size 256M --cloud --fake-hypervisor --members 3 --hosts 3
same "$(running)" "$ALL"
grep -q "OS_AUTH_URL=http://$(json 'd["listen"]' <"$D/cloud.json")/" "$D/openrc"
say ok
