#!/usr/bin/env bash
# An agent that starts on a host that is cut off removes the routers and balancers of its predecessor.
# loligo-only
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"

# Its mounts, namespaces and processes end with it.
if [ -z "${IS_INSIDE:-}" ]; then
  mkdir -p /run/netns
  IS_INSIDE=1 unshare --net --mount --pid --fork --kill-child --mount-proc bash "$0"
  exit
fi
mount -t tmpfs tmpfs /run/netns
ip link set lo up

# The cloud's machine and the other host are the namespace `site`. Nothing listens there.
ip netns add site
ip link add uplink type veth peer name eth0 netns site
ip address add 10.9.0.1/24 dev uplink && ip link set uplink up
ip -n site address add 10.9.0.2/24 dev eth0 && ip -n site link set eth0 up
for netns in test-router-one test-balancer-two other-router-three; do ip netns add $netns; done

mkdir "$T/agent"
echo secret >"$T/agent/secret"
echo 10.9.0.2 >"$T/agent/peers"
start_agent() {
  "$LOLIGO" agent -d --dir "$T/agent" --cloud http://10.9.0.2:5000/compute --host one --tag test \
    --connect "qemu+unix:///system?socket=$T/no-libvirt" 2>"$T/agent.log" &
  AGENT=$!
}
namespaces() { ip netns list | cut -d' ' -f1 | sort | xargs; }
has_only() { [ "$(namespaces)" = "$1" ]; }

say "they stay while the cloud is merely down"
start_agent
# The agent logs this after it has probed.
wait_until $((20 * PATIENCE)) "the agent misses the cloud" grep -q 'no desired state came' "$T/agent.log"
kill -9 $AGENT
same "$(namespaces)" "other-router-three site test-balancer-two test-router-one" "the namespaces"

say "they go when no machine answers"
ip -n site link set eth0 down
start_agent
wait_until $((20 * PATIENCE)) "the host closes" has_only "other-router-three site"
grep 'this host is cut off' "$T/agent.log"
