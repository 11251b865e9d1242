"""Real packets between namespaces on two hosts, set up through the API. The clients are dhclient and the kernel."""

import shutil
import sys
import threading
import time
from pathlib import Path
from socket import SOCK_DGRAM, SOCK_STREAM

from lab_script import PATIENCE, say
from o_http import wait

from harness.network_lab import Lab, make_wire, new_socket, sh, tap

T = Path(sys.argv[1])
API = "/network/v2.0"
MODES = ["slaac", "dhcpv6-stateless", "dhcpv6-stateful"]
# AppArmor confines dhclient by its path, to the system's own scripts and leases.
DHCLIENT = shutil.copy(shutil.which("dhclient"), T)
(T / "script").write_text("#!/bin/sh\nenv | grep ^new_ >>$OUT\nexit 0\n")
(T / "script").chmod(0o755)
(T / "conf").write_text("also request bootfile-name, tftp-server-name, dhcp6.bootfile-url;\n")

make_wire()
lab = Lab(str(T))
lab.add_host(1, "--bridge", "public:br-ext")
lab.add_host(2)
sh("h1", """ip link add br-ext address 02:00:00:00:00:01 type bridge; ip link set br-ext up
    ip address add 203.0.113.1/24 dev br-ext; ip address add 2001:db8::1/64 dev br-ext nodad""")
lab.start("h1")
lab.start("h2")

flat = {"provider:network_type": "flat", "provider:physical_network": "public", "router:external": True}
public = lab.make("network", **flat)["id"]
for cidr, gateway in ("203.0.113.0/24", "203.0.113.1"), ("2001:db8::/64", "2001:db8::1"):
    lab.make("subnet", network_id=public, cidr=cidr, ip_version=6 if ":" in cidr else 4, gateway_ip=gateway)
router = lab.make("router", name="router", external_gateway_info={"network_id": public})
group = lab.make("security_group", name="open")["id"]
for ethertype in "IPv4", "IPv6":
    for protocol in "tcp", "udp":
        lab.make("security_group_rule", security_group_id=group, direction="ingress", ethertype=ethertype,
                 protocol=protocol, port_range_min=7, port_range_max=7)


def routed_network(**subnet):
    network = lab.make("network")["id"]
    made = lab.make("subnet", network_id=network, **subnet)["id"]
    lab.cloud.ok("PUT", f"{API}/routers/{router['id']}/add_router_interface", {"subnet_id": made})
    return network


def guest(name, host, network, **fields):
    port = lab.make("port", name=name, network_id=network, security_groups=[group], **fields)
    port["ip"] = port["fixed_ips"][0]["ip_address"]
    sh("wire", f"ip netns add {name}; ip -n {host} link add {tap(port)} type veth peer name eth0 netns {name}")
    lab.bind(port, host)
    lab.until("port", port, "ACTIVE")
    sh(name, f"ip link set lo up; ip link set eth0 address {port['mac_address']} mtu 1450 up")
    return port


def dhclient(name, flags):
    """What dhclient hands to its script."""
    out = T / f"{name}.out"
    out.write_text("")
    sh(name, f"""timeout {30 * PATIENCE} {DHCLIENT} {flags} -1 -e OUT={out} -sf {T}/script -cf {T}/conf \
        -lf {T}/{name}.leases -pf {T}/{name}.pid eth0 >{T}/{name}.log 2>&1""")
    wait(f"the answer to {name}", lambda: "new_" in out.read_text(), True)
    sh(name, f"[ ! -s {T}/{name}.pid ] || kill $(cat {T}/{name}.pid) || :; rm -f {T}/{name}.pid")
    return dict(line.removeprefix("new_").split("=", 1) for line in out.read_text().splitlines())


def source_seen(sender, address, receiver):
    """The source of a datagram as the receiver sees it, if it arrives."""
    sender.sendto(b"?", address)
    receiver.settimeout(0.2)
    try:
        return receiver.recvfrom(16)[1]
    except TimeoutError:
        return None


def arrives(sender, address, receiver):
    sources = []
    wait(f"a datagram at {address}", lambda: sources.append(source_seen(sender, address, receiver)) or bool(sources[-1]), True)
    return sources[-1]


def drain(receiver):
    receiver.settimeout(0.2)
    try:
        while True:
            receiver.recv(16)
    except TimeoutError:
        pass


say("IPv6: each mode gives its guest the port's address, a router and name servers")
url = "http://[fd00::9]/boot?a=b,c"
six = []
for number, mode in enumerate(MODES, 1):
    name = f"six{number}"
    network = routed_network(cidr=f"fd00:{number}::/64", ip_version=6, ipv6_ra_mode=mode, ipv6_address_mode=mode,
                             gateway_ip=f"fd00:{number}::1", dns_nameservers=[f"fd00:{number}::53"])
    options = [{"opt_name": "bootfile-url", "opt_value": url, "ip_version": 6}]
    six.append(guest(name, f"h{1 + number % 2}", network, extra_dhcp_opts=options))
for number, (mode, port) in enumerate(zip(MODES, six, strict=True), 1):
    name = port["name"]
    wait(f"the router of {name}", lambda n=name: "default via fe80::" in sh(n, "ip -6 route"), True)
    wait(f"the addresses of {name}", lambda n=name: sh(n, "ip -6 address show tentative"), "")
    assert (f"{port['ip']}/64" in sh(name, "ip -6 address")) == (mode != "dhcpv6-stateful"), mode
    if mode == "slaac":
        continue
    lease = dhclient(name, "-6 -S" if mode == "dhcpv6-stateless" else "-6")
    assert (lease["dhcp6_name_servers"], lease["dhcp6_bootfile_url"]) == (f"fd00:{number}::53", url), lease
    if mode == "dhcpv6-stateful":
        assert lease["ip6_address"] == port["ip"], lease
        # As on a disk that is a copy of another server's.
        leases = T / f"{name}.leases"
        leases.write_text(leases.read_text().replace(port["ip"], f"fd00:{number}::bad"))
        assert dhclient(name, "-6")["ip6_address"] == port["ip"]
        sh(name, f"ip address add {port['ip']}/128 dev eth0 nodad")

say("IPv6: the router connects them, and the outside")
senders = [new_socket(port["name"], SOCK_DGRAM, address="::") for port in six]
receivers = [new_socket(port["name"], SOCK_DGRAM, 7, "::") for port in six]
for at, to in (0, 1), (1, 2), (2, 0):
    assert arrives(senders[at], (six[to]["ip"], 7), receivers[to])[0] == six[at]["ip"]
gateway = next(f["ip_address"] for f in router["external_gateway_info"]["external_fixed_ips"] if ":" in f["ip_address"])
sh("h1", f"ip route add fd00::/16 via {gateway}")
outside = new_socket("h1", SOCK_DGRAM, 9, "2001:db8::1")
source = arrives(senders[0], ("2001:db8::1", 9), outside)
assert source[0] == six[0]["ip"]
arrives(outside, source, senders[0])

say("IPv6: security groups and the filter of sources hold")
closed = new_socket("six2", SOCK_DGRAM, 8, "::")
sh("six1", "ip address add fd00:1::bad/128 dev eth0 nodad preferred_lft 0")
drain(receivers[1])
senders[0].sendto(b"?", (six[1]["ip"], 8))
new_socket("six1", SOCK_DGRAM, address="fd00:1::bad").sendto(b"?", (six[1]["ip"], 7))
# This one takes the same path, so the others would have come before it.
assert arrives(senders[0], (six[1]["ip"], 7), receivers[1])[0] == six[0]["ip"]
assert source_seen(senders[0], (six[1]["ip"], 8), closed) is None

say("extra DHCP options")
private = routed_network(cidr="10.0.0.0/24", ip_version=4)
text = "a,b tag:x,3,10.0.0.66 #%s"
options = {"bootfile-name": text, "66": "10.0.0.7", "server-ip-address": "10.0.0.8", "mtu": "1400",
           "dns-server": "10.0.0.53,10.0.0.54", "domain-search": "a.example,b.example"}
server = guest("server", "h2", private, extra_dhcp_opts=[{"opt_name": n, "opt_value": v} for n, v in options.items()])
client = guest("client", "h1", private)
lease = dhclient("server", "-4")
expected = {"ip_address": server["ip"], "routers": "10.0.0.1", "bootfile_name": text, "tftp_server_name": "10.0.0.7",
            "next_server": "10.0.0.8", "interface_mtu": "1400", "domain_name_servers": "10.0.0.53 10.0.0.54",
            "domain_search": "a.example. b.example."}
assert expected.items() <= lease.items(), lease
assert "bootfile_name" not in dhclient("client", "-4")
lab.change("port", server, extra_dhcp_opts=[{"opt_name": "mtu", "opt_value": None}])
wait("the MTU", lambda: dhclient("server", "-4")["interface_mtu"], "1450")
for port in server, client:
    sh(port["name"], f"ip address add {port['ip']}/24 dev eth0; ip route add default via 10.0.0.1")

say("port forwarding")
floating = lab.make("floatingip", floating_network_id=public)
address, path = floating["floating_ip_address"], f"{API}/floatingips/{floating['id']}/port_forwardings"


def forward(protocol, external, port):
    fields = {"protocol": protocol, "external_port": external, "internal_port": 7, "internal_port_id": port["id"]}
    return lab.cloud.ok("POST", path, {"port_forwarding": fields})["port_forwarding"]["id"]


forward("tcp", 2222, server)
forward("udp", 2222, client)
last = forward("udp", 53, server)
at_server, at_client = new_socket("server", SOCK_DGRAM, 7), new_socket("client", SOCK_DGRAM, 7)


def reaches(space, external, receiver):
    """From a new source port, since the router remembers what it did with a flow."""
    return source_seen(new_socket(space, SOCK_DGRAM), (address, external), receiver) is not None


wait("the server's UDP port", lambda: reaches("h1", 53, at_server), True)
wait("the client's UDP port", lambda: reaches("h1", 2222, at_client), True)
listener = new_socket("server", SOCK_STREAM, 7)
listener.listen()


def connect(space, to):
    near = new_socket(space, SOCK_STREAM)
    near.connect(to)
    far, (source, _) = listener.accept()
    far.settimeout(10 * PATIENCE)
    return near, far, source


for space, seen_as in ("h1", "203.0.113.1"), ("client", "10.0.0.1"):
    near, far, source = connect(space, (address, 2222))
    far.sendall(b"reply")
    assert (near.recv(16), source) == (b"reply", seen_as), source
drain(at_server)
assert not reaches("h1", 7, at_server), "a port that is not forwarded"
lab.cloud.ok("DELETE", f"{path}/{last}")
wait("the end of the forwarding", lambda: reaches("h1", 53, at_server), False)

say("bandwidth")
RATE, SIZE = 1_000_000, 4_000_000


def seconds(is_from_server):
    """The time of a transfer between the client and the server."""
    near, far, _ = connect("client", (server["ip"], 7))
    sender, receiver = (far, near) if is_from_server else (near, far)
    sender.settimeout(None)
    began, count = time.monotonic(), 0
    threading.Thread(target=sender.sendall, args=(bytes(SIZE),), daemon=True).start()
    while count < SIZE:
        count += len(receiver.recv(1 << 20))
    return time.monotonic() - began


def limits_of_server():
    rules = sh("h2", "nft list table bridge labh2")
    return [direction for direction in ("egress", "ingress") if f"chain {direction}-{tap(server)}" in rules]


def policy(direction):
    made = lab.cloud.ok("POST", f"{API}/qos/policies", {"policy": {"name": direction}})["policy"]["id"]
    rule = {"max_kbps": RATE * 8 // 1000, "direction": direction}
    lab.cloud.ok("POST", f"{API}/qos/policies/{made}/bandwidth_limit_rules", {"bandwidth_limit_rule": rule})
    return made


# The bucket begins full, with one second's worth and the smallest burst.
least = (SIZE - RATE - 66_000) / RATE
for kind, thing, direction in ("network", {"id": private}, "ingress"), ("port", server, "egress"):
    lab.change(kind, thing, qos_policy_id=policy(direction))
    wait("the limits", limits_of_server, [direction])
    if kind == "port":
        lab.change("network", {"id": private}, qos_policy_id=None)
    took = seconds(is_from_server=direction == "egress")
    print(f"{direction} of the {kind} at {RATE} B/s: {SIZE} bytes took {took:.2f} s")
    assert took >= least, took
lab.change("port", server, qos_policy_id=None)
wait("the limits", limits_of_server, [])
print(f"without a limit: {seconds(is_from_server=True):.2f} s")
say("ok")
