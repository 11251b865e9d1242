"""See filters.sh."""

import json
import os
import shutil
import signal
import socket
import struct
import subprocess
import sys
import threading
import time
from socket import SOCK_DGRAM, SOCK_RAW, SOCK_STREAM

from netlab import IS_SHORT, PATIENCE, Lab, inside, new_socket, say, sh, tap, wait

T = sys.argv[1]
SET_SIZE = 1 << 16
NFT = shutil.which("nft")

# No value that the API takes is known to fail. So this `nft` spoils two of them, and counts the searches.
os.mkdir(f"{T}/bin")
with open(f"{T}/bin/nft", "w") as wrapper:
    wrapper.write(f"""#!/bin/sh
case "$*" in *--check*) echo >>{T}/checks;; esac
case "$*" in *"-f -") sed 's/dport 666-666/dport 666-665/; s,203.0.113.66 :,203.0.113.66/99 :,' | {NFT} "$@"; exit;; esac
exec {NFT} "$@"
""")
os.chmod(f"{T}/bin/nft", 0o755)
os.environ["PATH"] = f"{T}/bin:{os.environ['PATH']}"

lab = Lab(T)
lab.add_host(1, "--bridge", "public:br-ext", "--bridge", "lost:br-lost", "--nat-bridge", "br-ext:203.0.113.0/24")
lab.add_host(2)
sh("h1", """ip link add br-ext address 02:00:00:00:00:01 type bridge; ip link set br-ext up
    ip address add 203.0.113.1/24 dev br-ext; echo 1 >/proc/sys/net/ipv4/ip_forward""")
lab.start("h1")
lab.start("h2")
lab.cloud.ok("PUT", f"/network/v2.0/quotas/{lab.cloud.project}", {"quota": {"security_group": -1}})


def network(cidr, physical=None, **fields):
    if physical:
        fields.update({"provider:network_type": "flat", "provider:physical_network": physical})
    made = lab.make("network", **fields)
    made["subnet"] = lab.make("subnet", network_id=made["id"], cidr=cidr, ip_version=4)["id"]
    return made


def allow(group, protocol, port):
    return lab.make("security_group_rule", security_group_id=group, direction="ingress", protocol=protocol,
                    port_range_min=port, port_range_max=port)


def new_port(name, net, *open_ports):
    group = lab.make("security_group", name=name)["id"]
    for protocol, number in open_ports:
        allow(group, protocol, number)
    return lab.make("port", name=name, network_id=net["id"], security_groups=[group])


def guest(name, host, net, *open_ports):
    port = new_port(name, net, *open_ports)
    port["ip"] = port["fixed_ips"][0]["ip_address"]
    sh("wire", f"ip netns add {name}; ip -n {host} link add {tap(port)} type veth peer name eth0 netns {name}")
    sh(name, f"""ip link set eth0 address {port["mac_address"]} mtu 1450 up; ip address add {port["ip"]}/24 dev eth0
        ip route add default via {port["ip"].rsplit(".", 1)[0]}.1""")
    for fixed in port["fixed_ips"][1:]:
        port["ip6"] = fixed["ip_address"]
        sh(name, f"ip address add {port['ip6']}/64 dev eth0 nodad")
    lab.bind(port, host)
    lab.until("port", port, "ACTIVE")
    return port


def new_router(name, net):
    made = lab.make("router", name=name, external_gateway_info={"network_id": public["id"]})
    lab.cloud.ok("PUT", f"/network/v2.0/routers/{made['id']}/add_router_interface", {"subnet_id": net["subnet"]})
    return made


def arrives(sender, to, receiver, payload=b"marker"):
    """Repeats a datagram until it arrives. Gives all that came before it, and its source."""
    before, end = [], time.monotonic() + 20 * PATIENCE
    receiver.settimeout(0.05)
    while time.monotonic() < end:
        sender.sendto(payload, to)
        try:
            while True:
                data, source = receiver.recvfrom(2000)
                if payload.endswith(data):
                    return before, source
                before.append(data)
        except TimeoutError:
            pass
    raise AssertionError(f"FAILED: nothing arrives at {to}")


public = network("203.0.113.0/24", "public", **{"router:external": True})
# Addresses are drawn at random, and 203.0.113.66 must stay free for the one that the host refuses.
pools = [{"start": "203.0.113.100", "end": "203.0.113.254"}]
lab.cloud.ok("PUT", f"/network/v2.0/subnets/{public['subnet']}", {"subnet": {"allocation_pools": pools}})
private = network("10.0.0.0/24")
lab.make("subnet", network_id=private["id"], cidr="fd00::/64", ip_version=6)
router = new_router("router", private)
far = guest("far", "h2", private, ("udp", 7), ("tcp", 80))
server = guest("server", "h1", private, ("tcp", 80), ("tcp", 81), ("udp", 7), ("udp", 8))
client = guest("client", "h1", private)
direct = guest("direct", "h1", public)
listener = new_socket("server", SOCK_STREAM, 80)
listener.listen()


def connect(source=0):
    near = new_socket("client", SOCK_STREAM, source)
    near.connect((server["ip"], 80))
    return near, listener.accept()[0]


def reset(connection):
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    connection.close()


def long_lived():
    """The source ports of connections that either port remembers for more than a minute."""
    found = []
    for name in [f"known4-from-{tap(client)}", f"known4-to-{tap(server)}"]:
        entries = json.loads(sh("h1", f"nft -j list set bridge labh1-flows {name}"))["nftables"][1]["set"]["elem"]
        keys = [entry["elem"]["val"]["concat"] for entry in entries if entry["elem"]["expires"] > 60]
        found += [port for protocol, _, port, *_ in keys if protocol in ("tcp", 6)]
    return found


def a_hosts_first_guest_is_filtered():
    """Its filters are older than the host's first bridge, which matters to `br_netfilter`."""
    sh("far", "ip address add 10.0.9.9/32 dev eth0")
    target, own = new_socket("server", SOCK_DGRAM, 7), new_socket("far", SOCK_DGRAM, address=far["ip"])
    _, source = arrives(own, (server["ip"], 7), target, b"first")
    arrives(target, source, own)
    new_socket("far", SOCK_DGRAM, address="10.0.9.9").sendto(b"forged", (server["ip"], 7))
    assert b"forged" not in arrives(own, (server["ip"], 7), target)[0]
    sh("far", "ip address delete 10.0.9.9/32 dev eth0")


def replies_pass_where_no_rule_allows_them():
    """The asker has no ingress rule and the other guest no egress rule, in both IP versions."""
    other = guest("other", "h1", private)
    (group,) = other["security_groups"]
    for rule in lab.cloud.ok("GET", f"/network/v2.0/security-groups/{group}")["security_group"]["security_group_rules"]:
        lab.cloud.ok("DELETE", f"/network/v2.0/security-group-rules/{rule['id']}")
    for ethertype in ["IPv4", "IPv6"]:
        lab.make("security_group_rule", security_group_id=group, direction="ingress", ethertype=ethertype)
    for version in ["ip6", "ip"]:
        address, echo = other[version], new_socket("other", SOCK_DGRAM, 7, other[version])
        asker, unasked = (new_socket("client", SOCK_DGRAM, port, client[version]) for port in (1000, 1001))
        _, source = arrives(asker, (address, 7), echo)
        echo.sendto(b"unasked", unasked.getsockname())
        arrives(echo, source, asker)
        arrives(unasked, (address, 7), echo, b"now")
        assert b"unasked" not in arrives(echo, unasked.getsockname(), unasked)[0]
        sh("client", f"ping -q -c 1 -w {10 * PATIENCE} {address}")
        with new_socket("other", SOCK_STREAM, 80, address) as accepting:
            accepting.listen()
            with new_socket("client", SOCK_STREAM, address=client[version]) as near:
                near.connect((address, 80))
                accepting.accept()[0].sendall(b"x")
                assert near.recv(1) == b"x"


def closed_connections_are_forgotten_soon():
    kept = connect(2000)
    for first in (0, 1):
        ends = connect(2001 + first)
        ends[first].shutdown(socket.SHUT_WR)
        assert ends[1 - first].recv(1) == b""
        ends[1 - first].sendall(b"x")
        assert ends[first].recv(1) == b"x", "a half-closed connection goes on"
        ends[1 - first].close()
        assert ends[first].recv(1) == b""
        ends[first].close()
        ends = connect(2003 + first)
        reset(ends[first])
        ends[1 - first].close()
    assert new_socket("client", SOCK_STREAM).connect_ex((server["ip"], 81)) == 111, "the refusal comes back"
    wait("what is remembered for long", long_lived, [2000, 2000])
    again = connect(2003)
    wait("the same addresses in a new connection", lambda: sorted(long_lived()), [2000, 2000, 2003, 2003])
    say("  and a change of rules or ports forgets no other")
    passing = new_port("passing", private)
    lab.bind(passing, "h1")
    lab.until("port", passing, "ACTIVE")
    assert tap(passing) in sh("h1", "nft -t list sets bridge")
    lab.bind(passing, None)
    wait("a former port's sets", lambda: f"overflow-{tap(passing)}" in sh("h1", "nft -t list sets bridge"), False)
    for near, other in (kept, again):
        other.sendall(b"x")
        assert near.recv(1) == b"x"


def a_stateless_group_lets_no_reply_in():
    port = guest("stateless", "h1", private)
    group = lab.make("security_group", name="stateless", stateful=False)["id"]
    allow(group, "udp", 1001)
    lab.change("port", port, security_groups=[group])
    wait("its connections are no longer tracked", lambda: tap(port) in sh("h1", "nft -t list table bridge labh1-flows"), False)
    echo, (closed, opened) = new_socket("server", SOCK_DGRAM, 7), (new_socket("stateless", SOCK_DGRAM, n) for n in (1000, 1001))
    _, source = arrives(closed, (server["ip"], 7), echo)
    echo.sendto(b"reply", source)
    arrives(echo, (port["ip"], 1001), opened)
    allow(group, "udp", 1000)
    assert b"reply" not in arrives(echo, source, closed)[0]


def a_change_leaves_the_rest_of_the_tables_alone():
    """Each reload would give the rules new handles."""

    def handles():
        return sh("h1", "nft -a list chain bridge labh1-flows recall-forward; nft -a list table bridge labh1 | head -n 1")

    before, port = handles(), new_port("changing", private)
    lab.bind(port, "h1")
    lab.until("port", port, "ACTIVE")
    allow(port["security_groups"][0], "tcp", 4242)
    lab.change("port", port, allowed_address_pairs=[{"ip_address": "10.0.7.0/24"}])
    wait("both changes", lambda: all(text in sh("h1", "nft list table bridge labh1") for text in ("4242", "10.0.7.0/24")), True)
    lab.bind(port, None)
    wait("no trace of the port", lambda: port["id"][:11] in sh("h1", "nft -t list ruleset; ip link"), False)
    assert handles() == before


def the_next_change_mends_a_device_that_left_its_bridge():
    sh("h1", f"ip link set {tap(server)} nomaster")
    allow(server["security_groups"][0], "udp", 4243)
    arrives(new_socket("client", SOCK_DGRAM), (server["ip"], 4243), new_socket("server", SOCK_DGRAM, 4243))


def the_resolver_answers_the_names_of_ports():
    """The C library asks, by UDP and by TCP. The named port is on another host."""

    def resolved(name, options=""):
        with open(f"{T}/resolv.conf", "w") as file:
            file.write(f"nameserver 169.254.169.254\nsearch example.org\noptions timeout:1 attempts:1 {options}\n")
        ask = f"mount --bind {T}/resolv.conf /etc/resolv.conf; getent -s dns {name} || :"
        return set(sh("client", f"unshare --mount sh -ec '{ask}'").split())

    lab.change("network", private, dns_domain="example.org.")
    lab.change("port", far, dns_name="far")
    wait("the name", lambda: far["ip"] in resolved("ahostsv4 far"), True)
    assert resolved("hosts far.example.org", "use-vc") == {far["ip6"], "far.example.org"}
    for address in (far["ip"], far["ip6"]):
        assert resolved(f"hosts {address}") == {address, "far.example.org"}


def vxlan(payload):
    """A datagram from the client to the far guest's open port, as a tunnel carries it."""
    addresses = socket.inet_aton(client["ip"]) + socket.inet_aton(far["ip"])
    header = struct.pack("!BBHIBBH", 0x45, 0, 28 + len(payload), 0, 64, 17, 0) + addresses
    checksum = 0xFFFF - sum(struct.unpack("!10H", header)) % 0xFFFF
    packet = header[:10] + struct.pack("!H", checksum) + addresses + struct.pack("!4H", 9, 7, 8 + len(payload), 0)
    macs = bytes.fromhex((far["mac_address"] + client["mac_address"]).replace(":", ""))
    return struct.pack("!II", 1 << 27, private["provider:segmentation_id"] << 8) + macs + b"\x08\x00" + packet + payload


def only_hosts_send_into_tunnels():
    assert "local 198.51.100.2 " in sh("h2", "ip -d link show type vxlan")
    os.mkdir(f"{T}/other")
    shutil.copy(f"{T}/h2/secret", f"{T}/other")
    command = [*lab.commands["h2"], "--dir", f"{T}/other", "--tunnel-address", "198.51.100.9"]
    refused = subprocess.run(command, capture_output=True, text=True)
    assert refused.returncode and "198.51.100.9 is not this host's" in refused.stderr, refused
    target, control = new_socket("far", SOCK_DGRAM, 7), new_socket("h2", SOCK_DGRAM, 4790)
    host = new_socket("h1", SOCK_DGRAM, address="198.51.100.1")
    lab.make("floatingip", floating_network_id=public["id"], port_id=server["id"])
    floating = lab.cloud.ok("GET", "/network/v2.0/floatingips")["floatingips"][0]["floating_ip_address"]
    wait("the floating address", lambda: floating in sh("wire", f"ip -n labh1-router-{router['id']} address"), True)
    for space in ["wire", "client", "server", "direct"]:
        sender = new_socket(space, SOCK_DGRAM)
        # The way is open, and behind the NAT of their host guests have its address.
        _, (source, _) = arrives(sender, ("198.51.100.2", 4790), control, space.encode())
        assert source == ("198.51.100.254" if space == "wire" else "198.51.100.1"), (space, source)
        for address in ["198.51.100.2", "192.0.2.2"]:
            sender.sendto(vxlan(b"from " + space.encode()), (address, 4789))
    host.sendto(vxlan(b"to another address"), ("192.0.2.2", 4789))
    assert arrives(host, ("198.51.100.2", 4789), target, vxlan(b"marker"))[0] == []
    say("  and guests' own tunnels pass")
    arrives(new_socket("client", SOCK_DGRAM), ("198.51.100.254", 4789), new_socket("wire", SOCK_DGRAM, 4789))


def ports_and_routers_fail_alone_and_say_why():
    refused = new_port("refused", private)
    rule = allow(refused["security_groups"][0], "tcp", 666)
    lab.bind(refused, "h1")
    shown = lab.until("port", refused, "ERROR")
    assert shown["status_reason"].startswith("The host refuses the filter rules: Range"), shown
    assert shown["binding:vif_details"]["status_reason"] == shown["status_reason"]
    checks = os.path.getsize(f"{T}/checks")

    lost = new_port("lost", network("10.1.0.0/24", "lost"))
    lab.bind(lost, "h1")
    assert "br-lost" in lab.until("port", lost, "ERROR")["status_reason"]

    behind = network("10.2.0.0/24")
    broken = new_router("broken", behind)
    inner = guest("inner", "h1", behind)
    floating = lab.make("floatingip", floating_network_id=public["id"], floating_ip_address="203.0.113.66", port_id=inner["id"])
    assert "filter rules" in lab.until("router", broken, "ERROR")["status_reason"]
    assert lab.get("floatingip", floating)["status"] == "DOWN"
    assert "policy drop" in sh("wire", f"ip netns exec labh1-router-{broken['id']} nft list ruleset")

    guest("late", "h1", private)
    arrives(new_socket("late", SOCK_DGRAM), ("198.51.100.254", 7), new_socket("wire", SOCK_DGRAM, 7))
    assert lab.get("router", router)["status"] == "ACTIVE"
    assert os.path.getsize(f"{T}/checks") == checks > 0, "the refused port is searched for once"

    say("  and recover")
    sh("h1", "ip link add br-lost type bridge")
    lab.cloud.ok("DELETE", f"/network/v2.0/security-group-rules/{rule['id']}")
    lab.cloud.ok("DELETE", f"/network/v2.0/floatingips/{floating['id']}")
    for kind, thing in [("port", refused), ("port", lost), ("router", broken)]:
        assert "status_reason" not in lab.until(kind, thing, "ACTIVE")


def rules():
    """All that the first host's agent has loaded, without the connections."""
    tables = ["list table bridge labh1", "-t list table bridge labh1-flows", "-t list table bridge labh1-flows6",
              "list table inet labh1-tunnels", "list table inet br-ext"]
    return sorted(sh("h1", "; ".join(f"{NFT} {table} 2>&1 || :" for table in tables)).splitlines())


class Traffic(threading.Thread):
    """Datagrams each millisecond: to a guest's open and closed ports, and from a guest to its host."""

    def __init__(self):
        super().__init__(daemon=True)
        self.open = new_socket("server", SOCK_DGRAM, 8)
        self.closed = [new_socket("server", SOCK_DGRAM, 9), new_socket("h1", SOCK_DGRAM, 9)]
        self.near, self.outside = new_socket("client", SOCK_DGRAM), new_socket("direct", SOCK_DGRAM)
        self.is_over = threading.Event()
        self.start()

    def run(self):
        while not self.is_over.wait(0.001):
            self.near.sendto(b"x", (server["ip"], 9))
            self.outside.sendto(b"x", ("203.0.113.1", 9))

    def leaked(self):
        count = 0
        for receiver in self.closed:
            receiver.setblocking(False)
            try:
                while receiver.recv(1):
                    count += 1
            except BlockingIOError:
                pass
        return count


def guards():
    return [line for line in sh("h1", f"{NFT} list tables").splitlines() if "-guard" in line]


def vanished_rules_come_back():
    whole, traffic = rules(), Traffic()

    def change(command):
        sh("h1", f"{NFT} '{command}'")
        began = time.monotonic()
        arrives(traffic.near, (server["ip"], 8), traffic.open, str(began).encode())
        took = time.monotonic() - began
        wait(f"the rules after: {command}", lambda: rules() == whole, True)
        assert took < PATIENCE, f"FAILED: {command}: the open port was closed for {took:.2f} s"
        assert traffic.leaked() == 0, f"FAILED: {command}: a closed port was open"
        return took

    to_server = "to-" + server["id"][:11]
    say(f"  flush ruleset: nothing leaks, and the open port is back after {change('flush ruleset'):.3f} s")
    for command in [
        "flush table bridge labh1",
        "delete table bridge labh1-flows",
        "delete table bridge labh1-flows6",
        "flush chain bridge labh1 to-forward",
        "flush chain bridge labh1 mark-forward",
        f"flush chain bridge labh1 {to_server}",
        f'delete element bridge labh1 to {{ "{tap(server)}" }}',
        f'delete element bridge labh1 taps {{ "{tap(server)}" }}',
        "add table bridge labh1-flows { flags dormant; }",
        "flush chain inet br-ext input",
        "delete table inet labh1-tunnels",
    ]:
        change(command)
    handle = sh("h1", f"{NFT} -a list chain bridge labh1 {to_server} | grep drop").split()[-1]
    change(f"delete rule bridge labh1 {to_server} handle {handle}")

    say("  also after the guard has died")
    (guard,) = sh("h1", f"cat /proc/{lab.agents['h1'].pid}/task/*/children").split()
    os.kill(int(guard), signal.SIGKILL)
    wait("the old guard", lambda: os.path.exists(f"/proc/{guard}"), False)
    wait("the guard's tables", lambda: len(guards()), 2)
    change("flush ruleset")

    say("  without an agent, if the host's firewall includes the saved copy")
    with open(f"{T}/cloud/cloud.pid") as file:
        cloud = int(file.read())
    os.kill(cloud, signal.SIGSTOP)
    lab.agents["h1"].kill()
    wait("the guard's tables", guards, [])
    with open(f"{T}/nftables.conf", "w") as file:
        file.write(f'flush ruleset\ninclude "{T}/h1/*.nft"\n')
    sh("h1", f"{NFT} -f {T}/nftables.conf")
    assert rules() == whole

    say("  with an agent that has not heard from the cloud")
    sh("h1", f"{NFT} flush ruleset")
    wait("without any rules, the closed port leaks", lambda: traffic.leaked() > 0, True)
    lab.start("h1")
    wait("the saved rules", lambda: rules() == whole and len(guards()), 2)
    traffic.leaked()
    change("flush ruleset")
    os.kill(cloud, signal.SIGCONT)
    traffic.is_over.set()
    traffic.open.close()


def flood(space, connection):
    """Datagrams of more connections than a set holds. Each has an address, a source and a destination port."""
    with inside(space):
        raw = socket.socket(socket.AF_INET, SOCK_RAW, socket.IPPROTO_UDP)
    for n in range(SET_SIZE + 1000):
        to, *ports = connection(n // 2 + 1000, n % 2)
        raw.sendto(struct.pack("!4H", *ports, 8, 0), (to, 0))


def a_flood_fills_no_set_that_others_need():
    rogue, sink = guest("rogue", "h1", private), guest("sink", "h1", private, ("udp", None))
    arrives(new_socket("server", SOCK_DGRAM), (sink["ip"], 7), new_socket("sink", SOCK_DGRAM, 7))
    arrives(new_socket("rogue", SOCK_DGRAM), (server["ip"], 7), new_socket("server", SOCK_DGRAM, 7))
    flood("rogue", lambda port, odd: (server["ip"], port, 7 + odd))
    entries = sh("h1", f"nft list set bridge labh1-flows known4-from-{tap(rogue)}").count("expires")
    assert entries == SET_SIZE, entries
    # As if the server answered as many connections again, for which there was no room.
    flood("server", lambda port, odd: (sink["ip"], 7 + odd, port))
    for end in connect():
        end.close()
    echo = new_socket("far", SOCK_DGRAM, 7)
    for space in ["client", "server"]:
        asker = new_socket(space, SOCK_DGRAM)
        _, source = arrives(asker, (far["ip"], 7), echo, space.encode())
        arrives(echo, source, asker)


for test in [
    a_hosts_first_guest_is_filtered,
    closed_connections_are_forgotten_soon,
    replies_pass_where_no_rule_allows_them,
    a_stateless_group_lets_no_reply_in,
    a_change_leaves_the_rest_of_the_tables_alone,
    the_next_change_mends_a_device_that_left_its_bridge,
    the_resolver_answers_the_names_of_ports,
    only_hosts_send_into_tunnels,
    ports_and_routers_fail_alone_and_say_why,
    vanished_rules_come_back,
    *([] if IS_SHORT else [a_flood_fills_no_set_that_others_need]),
]:
    say(test.__name__.replace("_", " "))
    test()
say("ok")
