#!/usr/bin/env bash
# A host's filters hold against its own firewall's reload, and against a port that the kernel refuses.
# loligo-only
# limit-seconds: 60
# runs-alone
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"

# The host is a namespace, too: its rules are flushed, never this machine's.
TAG=f$$
at() { ip netns exec "$TAG$1" "${@:2}"; }
clean_up() {
  local status=$? space
  [ -z "${HOSTNET:-}" ] || { kill "$HOSTNET"; wait "$HOSTNET" || :; }
  [ $status = 0 ] || { cat "$T/log"; echo "FAILED: $0 (exit $status)"; }
  for space in $(ip netns list | grep -oE "^${TAG}[a-z-]\S*"); do ip netns delete "$space"; done
  rm -rf "$T"
}
trap clean_up EXIT

# Guest N has the address 10.0.0.N. 1 asks, 2 answers, 3 answers nobody, and 4 has a rule that nft refuses.
ip netns add "${TAG}host"
for n in 1 2 3 4; do
  ip netns add "${TAG}g$n"
  at host ip link add "lot-0000000$n-00" type veth peer name eth0 netns "${TAG}g$n"
  at g$n ip link set eth0 address fa:16:3e:00:00:0$n mtu 1450 up
  at g$n ip address add 10.0.0.$n/24 dev eth0
done
jq -n '
  def id: "0000000\(.)-0000-4000-8000-000000000000";
  def rule: {ingress: true, is_v6: false, protocol: 1, min: null, max: null, prefix: null, remote: null};
  def rules: [[], [rule + {ingress: false}], [rule], [], [rule, rule + {min: 300}]][.];
  def mac: "fa:16:3e:00:00:0\(.)";
  # These pairs cover the addresses of the port itself.
  def pairs: if . == 2 then [[mac, "0.0.0.0/0"], [mac, "10.0.0.0/24"], [mac, "::/0"]] else [] end;
  {
    address: null, routers: [],
    networks: [{id: (9 | id), mtu: 1450, wire: "Local", subnets: [], remote: []}],
    groups: [range(1; 5) | {id: id, rules: rules, members: []}],
    ports: [range(1; 5) |
      {id: id, network: (9 | id), mac: mac, up: true, ips: ["10.0.0.\(.)"], pairs: pairs, security: true, groups: [id]}]
  }' >"$T/plan.json"
# answers GUEST SECONDS
answers() { at g1 ping -q -c 1 -i 0.02 -w "$2" "10.0.0.$1" >/dev/null; }
has_tables() { [ "$(at host nft list tables | grep -cE " $TAG(-flows|-guard[0-9]+)?$")" = "$1" ]; }

say "a port that the kernel refuses is closed alone"
mkfifo "$T/said"
exec {said}<>"$T/said"
nsenter --net="/run/netns/${TAG}host" "$LOLIGO" hostnet --tag "$TAG" --plan "$T/plan.json" >"$T/said" 2>"$T/log" &
HOSTNET=$!
read -r -t $((20 * PATIENCE)) <&"$said" || die "hostnet is not ready"
answers 2 $((10 * PATIENCE)) || die "the open guest does not answer"
! answers 3 1 || die "the closed guest answers"
! answers 4 1 || die "the refused guest answers"
same "$(grep -o 'port [0-9]*-.* has failed' "$T/log" | cut -c6-13)" 00000004 "the ports in the log"

say "no packet reaches the closed guest while the rules are flushed, and they are back within a second"
wait_until $((20 * PATIENCE)) "the guard is there" has_tables 3
# Not by `at`: a function would be one more process in between.
ip netns exec "${TAG}g1" ping -q -i 0.002 10.0.0.3 >"$T/pings" &
pings=$!
is_resolved() { at g1 ip neighbour show 10.0.0.3 | grep -q lladdr; }
wait_until $((20 * PATIENCE)) "pings reach the closed port" is_resolved
for flush in "flush ruleset" "flush table bridge $TAG" "delete table bridge $TAG-flows" "flush ruleset"; do
  at host nft "$flush"
  answers 2 "$PATIENCE" || die "no answer after: nft $flush"
done
kill -INT $pings
wait $pings || :
grep -qE '^[1-9][0-9]* packets transmitted, 0 received' "$T/pings" || die "the closed guest: $(cat "$T/pings")"

say "without the process the filters stay, and the guard goes"
kill -9 "$HOSTNET"
HOSTNET=
wait_until $((20 * PATIENCE)) "the guard is gone" has_tables 2
answers 2 $((10 * PATIENCE)) || die "the open guest does not answer"
! answers 3 1 || die "the closed guest answers"
say ok
