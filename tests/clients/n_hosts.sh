#!/usr/bin/env bash
# Networks of the cloud on three hosts, which are namespaces, with guests that are namespaces, too: DHCP, metadata, a network across hosts, security groups, a router with a floating address, a restart that loses no packet.
# loligo-only
# limit-seconds: 60
. "$(dirname "$0")/lib.sh"
: "${HOSTNET:="${LOLIGO:?} hostnet"}"
for p in nft:nftables udhcpc:udhcpc ping:iputils-ping nsenter:util-linux; do command -v "${p%:*}" >/dev/null || apt-get -o DPkg::Lock::Timeout=600 install -y --no-install-recommends "${p#*:}" >/dev/null 2>&1 || die "no ${p%:*}"; done
# (Names of this run's own, so that two runs do not meet.)
N=n$$; HOSTS="h1 h2 h3"; GUESTS="a1 a2 b1 out"; PIDS=()
at() { nsenter --net="/run/netns/$N$1" "${@:2}"; }
# (A process that is to be ended is started without `at`: a function would be one more process in between.)
clean() { kill "${PIDS[@]}" 2>/dev/null || :; ip -o netns list | cut -d' ' -f1 | grep "^$N" | while read -r s; do ip netns delete "$s"; done; }
trap 'status=$?; clean; [ $status = 0 ] || tail -n 5 "$T"/*.log; rm -rf "$T"; [ $status = 0 ] || echo "FAILED: $0 (exit $status)"' EXIT
A1=a1000000-0000-4000-8000-000000000000 A2=a2000000-0000-4000-8000-000000000000 B1=b1000000-0000-4000-8000-000000000000

say "three hosts on one wire; a guest's device is plugged into its host before the cloud knows"
ip netns add "${N}wire"; at wire ip link add wire type bridge; at wire ip link set wire up
i=0
for h in $HOSTS; do
  i=$((i+1)); ip netns add "$N$h"; at $h ip link set lo up
  at wire ip link add $h type veth peer name under netns "$N$h"; at wire ip link set $h master wire up
  at $h ip addr add 192.0.2.$i/24 dev under; at $h ip link set under up
done
guest() { # NAME HOST PORT MAC
  ip netns add "$N$1"; at "$2" ip link add "lot-${3:0:11}" type veth peer name eth0 netns "$N$1"; at "$1" ip link set lo up; at "$1" ip link set eth0 address "$4" mtu 1450 up
}
guest a1 h1 $A1 fa:16:3e:00:00:01; guest a2 h2 $A2 fa:16:3e:00:00:02; guest b1 h1 $B1 fa:16:3e:00:00:0b
at h3 ip link add br-ext type bridge; at h3 ip link set br-ext up
ip netns add "${N}out"; at h3 ip link add out type veth peer name eth0 netns "${N}out"; at h3 ip link set out master br-ext up; at out ip addr add 203.0.113.1/24 dev eth0; at out ip link set eth0 up

# Projects a and b have the same addresses. Guests of a answer pings and port 80; b's answers nobody.
plans() { /usr/bin/python3 - "$T" "$@" <<'PY'
import json, sys
T, ports80 = sys.argv[1], sys.argv[2]
id = lambda c: f"{c}-0000-4000-8000-000000000000"
NA, NB, EXT, R, GA, GB = map(id, ["aa000001", "bb000001", "ee000001", "cc000001", "0a000001", "0b000001"])
sub = lambda gw: dict(cidr="10.0.0.0/24", gateway=gw, dhcp=True, announce=None, dns=[], ways=[])
port = lambda p, net, mac, ip, group: dict(id=id(p), network=net, mac=mac, up=True, ips=[ip], pairs=[], security=True, groups=[group])
a1 = port("a1000000", NA, "fa:16:3e:00:00:01", "10.0.0.11", GA); a2 = port("a2000000", NA, "fa:16:3e:00:00:02", "10.0.0.12", GA); b1 = port("b1000000", NB, "fa:16:3e:00:00:0b", "10.0.0.12", GB)
leg = dict(port=id("d1000000"), network=NA, mac="fa:16:3e:00:00:fe", ips=["10.0.0.1/24"]); exit = dict(port=id("d2000000"), network=EXT, mac="fa:16:3e:00:00:ee", ips=["203.0.113.2/24"])
where = {"fa:16:3e:00:00:01": ("h1", "10.0.0.11"), "fa:16:3e:00:00:02": ("h2", "10.0.0.12"), "fa:16:3e:00:00:fe": ("h3", "10.0.0.1")}
host = dict(h1="192.0.2.1", h2="192.0.2.2", h3="192.0.2.3")
def net(here): return dict(id=NA, mtu=1450, wire={"Vxlan": 7}, subnets=[sub("10.0.0.1")], remote=[dict(mac=m, ips=[ip], host=host[h]) for m, (h, ip) in where.items() if h != here])
rule = lambda **k: dict(dict(ingress=True, is_v6=False, protocol=None, min=None, max=None, prefix=None, remote=None), **k)
out = rule(ingress=False)
groups = [dict(id=GA, rules=[out, rule(protocol=1)] + ([rule(protocol=6, min=80, max=80, remote=GA)] if ports80 == "open" else []), members=["10.0.0.11", "10.0.0.12"]), dict(id=GB, rules=[out], members=[])]
nb = dict(id=NB, mtu=1450, wire={"Vxlan": 8}, subnets=[sub(None)], remote=[])
plan = lambda h, **k: json.dump(dict(dict(address=host[h], networks=[], ports=[], groups=groups, routers=[]), **k), open(f"{T}/{h}.json", "w"))
plan("h1", networks=[net("h1"), nb], ports=[a1, b1]); plan("h2", networks=[net("h2")], ports=[a2])
ext = dict(id=EXT, mtu=1500, wire={"Bridge": "br-ext"}, subnets=[dict(sub("203.0.113.1"), cidr="203.0.113.0/24", dhcp=False)], remote=[])
plan("h3", networks=[net("h3"), ext], routers=[dict(id=R, legs=[leg], exit=dict(leg=exit, via=["203.0.113.1"], snat=True), ways=[], floating=[["203.0.113.12", "10.0.0.12"]])])
PY
}
# It says `ready` when the kernel is as the plan wants it.
start() { # HOST
  [ -p "$T/$1.fifo" ] || mkfifo "$T/$1.fifo"; exec {fd}<>"$T/$1.fifo"; eval "FD_$1=$fd"
  nsenter --net="/run/netns/$N$1" $HOSTNET --tag "$N$1" --plan "$T/$1.json" >"$T/$1.fifo" 2>"$T/$1.log" & PIDS+=($!); eval "PID_$1=$!"; ready "$1"
}
ready() { local fd="FD_$1" line; read -r -t $((20*PATIENCE)) line <&"${!fd}" || die "hostnet on $1 is not ready: $(cat "$T/$1.log")"; }
plans open; for h in $HOSTS; do start $h; done

say "guests get the addresses of their ports, and learn who they are"
cat >"$T/lease" <<'SH'
#!/bin/sh
[ "$1" = bound ] || exit 0
ip addr replace "$ip/$mask" dev "$interface"; [ -z "$router" ] || ip route replace default via "$router"; echo "$ip $router $mtu $dns"
SH
chmod +x "$T/lease"
lease() { at "$1" udhcpc -i eth0 -n -q -f -t 5 -T 1 -s "$T/lease" 2>/dev/null | tail -n 1; }
same "$(lease a1)" "10.0.0.11 10.0.0.1 1450 169.254.169.254"; same "$(lease a2)" "10.0.0.12 10.0.0.1 1450 169.254.169.254"
lease b1 >/dev/null; at b1 ip addr show dev eth0 | grep -q 10.0.0.12/24 || die "b1 has no address"
same "$(at a1 /usr/bin/python3 -c "import urllib.request as u; print(u.urlopen('http://169.254.169.254/', timeout=3).read().decode().strip())")" "$A1" "metadata of a1"

say "a network reaches across hosts, and no other one is in it"
pings() { at "$1" ping -q -c 2 -i 0.2 -W 1 "$2" >/dev/null; }
pings a1 10.0.0.12 || die "a1 does not reach a2"
! pings b1 10.0.0.11 || die "b1 reaches a1"
say "security groups hold: port 80 from the group alone, port 81 from nobody; answers pass"
serve() { nsenter --net="/run/netns/${N}a2" busybox nc -l -p "$1" -e "${@:2}" </dev/null >/dev/null 2>&1 & PIDS+=($!); for _ in $(seq 50); do at a2 grep -qE ":$(printf %04X "$1") 0+:0000 0A" /proc/net/tcp /proc/net/tcp6 && return; sleep 0.1; done; die "nobody listens at $1"; }
get() { at "$1" timeout 2 busybox nc "$2" "$3" </dev/null 2>/dev/null || :; }
serve 80 /bin/echo "port 80"; same "$(get a1 10.0.0.12 80)" "port 80"; serve 81 /bin/echo "port 81"; same "$(get a1 10.0.0.12 81)" ""
say "nobody sends as somebody else"
at a1 ip addr add 10.0.0.99/24 dev eth0; ! at a1 ping -q -c 1 -W 1 -I 10.0.0.99 10.0.0.12 >/dev/null || die "a1 sent as 10.0.0.99"
at a1 ip addr del 10.0.0.99/24 dev eth0

say "a floating address answers; guests go out by the router's"
pings out 203.0.113.12 || die "the floating address does not answer"
pings a1 203.0.113.1 || die "a1 does not get out"
at out ip route add 10.0.0.0/24 via 203.0.113.2; ! pings out 10.0.0.11 || die "a1 can be reached behind its router's address"

say "a restart of all hosts loses no packet"
at a1 ping -q -c 60 -i 0.05 -W 1 203.0.113.1 >"$T/pings" & P=$!
for h in $HOSTS; do pid="PID_$h"; kill "${!pid}"; wait "${!pid}" || :; start $h; done
wait $P || :; grep -q " 0% packet loss" "$T/pings" || die "$(cat "$T/pings")"
say "a rule that is taken away ends the connections that it let through"
serve 80 /bin/cat; mkfifo "$T/go" "$T/said"; exec {said}<>"$T/said"
nsenter --net="/run/netns/${N}a1" bash -c 'exec 3<>/dev/tcp/10.0.0.12/80; for word in one two; do echo $word >&3; read -r -t 2 answer <&3 || answer=silence; echo "$answer" >"$0/said"; read -r <"$0/go"; done' "$T" & PIDS+=($!)
heard() { local line; read -r -t 10 line <&"$said" || die "the connection says nothing at all"; same "$line" "$1" "over the connection"; }
heard one; plans shut; for h in $HOSTS; do pid="PID_$h"; kill -HUP "${!pid}"; ready $h; done; echo >"$T/go"; heard silence

say "nothing is left, and what is not ours stays"
for h in $HOSTS; do pid="PID_$h"; kill "${!pid}"; wait "${!pid}" || :; at $h $HOSTNET --tag "$N$h" --remove; done
for h in $HOSTS; do same "$(at $h nft list ruleset)" "" "rules on $h"; ! at $h ip -o link | grep -E ' lo[btvls]-' || die "devices on $h"; done
at h3 ip link show br-ext >/dev/null; ! ip netns list | grep -E "^${N}h[123]-" || die "namespaces"
