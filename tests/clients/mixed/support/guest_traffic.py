"""See upgrade_networks.sh. Hosts and guests are network namespaces, with real agents and the kernel's nftables.

`client` has no ingress rule, so it gets a reply only while its host remembers the connection.
"""

import contextlib
import itertools
import os
import signal
import sys
import time
from pathlib import Path
from socket import SOCK_DGRAM, SOCK_STREAM

from lab_script import PATIENCE, say
from o_http import same, wait

from harness.balancer_lab import BalancerLab, connect
from harness.built import LOLIGO
from harness.network_lab import TAG, in_thread, make_wire, new_socket, sh, tap

RELEASED = os.environ["RELEASED"]
HOSTS = ["h1", "h2"]
ECHO_PORT, IDLE_PORT, CLOSED_PORT, OPEN_PORT = 80, 81, 9, 7
LIMIT = 30 * PATIENCE
unused_ports = itertools.count(2000)


def allow(port, protocol, number):
    rule = {"security_group_id": port["security_groups"][0], "direction": "ingress", "protocol": protocol}
    rule |= {"port_range_min": number, "port_range_max": number}
    return [lab.make("security_group_rule", ethertype=ethertype, **rule) for ethertype in ["IPv4", "IPv6"]]


def new_guest(name, host):
    group = lab.make("security_group", name=name)["id"]
    return lab.guest(name, host, ipv4, ipv6, security_groups=[group])


def udp_socket(space, peer, port=0):
    return new_socket(space, SOCK_DGRAM, port, "::" if ":" in peer else "0.0.0.0")


def listen(space, port):
    listener = new_socket(space, SOCK_STREAM, port, "::")
    listener.listen()
    listener.settimeout(None)
    return listener


def serve_echo(listener):
    def echo(connection):
        while data := connection.recv(4096):
            connection.sendall(data)

    while True:
        in_thread(echo, listener.accept()[0])


def arrives(sender, to, receiver):
    """Sends one datagram."""
    sender.sendto(b"probe", to)
    receiver.settimeout(0.2)
    try:
        return receiver.recv(100) == b"probe"
    except TimeoutError:
        return False


class Stream:
    """One TCP connection that sends numbered lines to an echo without end."""

    def __init__(self, space, address):
        self.name = f"from {space} to {address}"
        self.connection = connect(space, address, ECHO_PORT, LIMIT)
        self.lines = 0
        self.longest_pause = 0.0
        self.failure = None
        in_thread(self.run)

    def run(self):
        replies = self.connection.makefile("rb")
        try:
            while True:
                line = b"%d\n" % self.lines
                began = time.monotonic()
                self.connection.sendall(line)
                same(replies.readline(), line)
                self.longest_pause = max(self.longest_pause, time.monotonic() - began)
                self.lines += 1
                time.sleep(0.02)
        except (OSError, AssertionError) as failure:
            self.failure = failure

    def check(self):
        wanted = self.lines + 3
        wait(f"the connection {self.name}", lambda: self.failure or self.lines >= wanted, True, LIMIT)


class Forbidden:
    """Datagrams that a filter must drop. They are sent without end, so they would find a gap in the filters."""

    def __init__(self, name, sender, to, receiver):
        self.name = name
        self.receiver = receiver
        self.receiver.setblocking(False)
        self.sent = 0
        in_thread(self.run, sender, to)

    def run(self, sender, to):
        while True:
            # The neighbour may not be resolved while an agent is down.
            with contextlib.suppress(OSError):
                sender.sendto(b"forbidden", to)
                self.sent += 1
            time.sleep(0.005)

    def has_arrived(self):
        try:
            return bool(self.receiver.recv(100))
        except BlockingIOError:
            return False

    def check(self):
        wanted = self.sent + 3
        wait(f"more of {self.name}", lambda: self.sent >= wanted, True, LIMIT)
        assert not self.has_arrived(), f"FAILED: {self.name} has arrived"


def check_new_rule(server):
    """A rule opens a port, replies pass, and its removal closes the port. So the server's agent is at work."""
    number = next(unused_ports)
    rules = allow(server, "udp", number)
    receiver = new_socket(server["name"], SOCK_DGRAM, number, "::")
    senders = {address: udp_socket("client", address) for address in server["ips"]}

    def passing():
        return [arrives(sender, (address, number), receiver) for address, sender in senders.items()]

    wait(f"a new rule of {server['name']}", passing, [True, True], LIMIT)
    for own, sender in zip(client["ips"], senders.values(), strict=True):
        back = (own if ":" in own else f"::ffff:{own}", sender.getsockname()[1])
        wait(f"a reply to {own}", lambda back=back, sender=sender: arrives(receiver, back, sender), True, LIMIT)

    for rule in rules:
        lab.cloud.ok("DELETE", f"/network/v2.0/security-group-rules/{rule['id']}")
    wait(f"a removed rule of {server['name']}", passing, [False, False], LIMIT)


def check_traffic():
    for server in servers:
        check_new_rule(server)
    for traffic in streams + forbidden:
        traffic.check()

    # The server speaks, and the client has said nothing since the first step. Its host must still know it.
    for near_end, far_end in idle:
        far_end.sendall(b"x")
        same(near_end.recv(1), b"x")


def idle_connection(server):
    with listen(server["name"], IDLE_PORT) as listener:
        return connect("client", server["ips"][0], IDLE_PORT, LIMIT), listener.accept()[0]


def switch_cloud(program):
    pid = int(Path(lab.folder, "cloud/cloud.pid").read_text())
    os.kill(pid, signal.SIGTERM)
    # This process is the first of its namespace, and so the daemon's parent.
    os.waitpid(pid, 0)
    lab.program = program
    lab.start_cloud()
    check_traffic()


def switch_agent(host, program):
    lab.agents[host].terminate()
    lab.agents[host].wait()
    lab.commands[host][0] = program
    lab.start(host)
    check_traffic()


def has_ipv6_table(host):
    return f"{TAG}{host}-flows6" in sh(host, "nft list tables")


def check_tables():
    """Each IP version's connections are in its own table, and the release's other sets are gone."""
    for version, table, other in [(4, "flows", 6), (6, "flows6", 4)]:
        known = sh("h1", f"nft list set bridge {TAG}h1-{table} known{version}-from-{tap(client)}")
        for server in servers:
            assert f"{server['ips'][version == 6]} . {ECHO_PORT} " in known, known
        for host in HOSTS:
            assert f"known{other}-" not in sh(host, f"nft --terse list table bridge {TAG}{host}-{table}")


say("a cloud and two agents of the release")
make_wire()
lab = BalancerLab(sys.argv[1], RELEASED)
lab.add_host(1, "--bridge", "public:br-ext")
lab.add_host(2)
sh("h1", """ip link add br-ext address 02:00:00:00:00:01 type bridge; ip link set br-ext up
    ip address add 203.0.113.1/24 dev br-ext""")
for host in HOSTS:
    lab.start(host)

flat = {"provider:network_type": "flat", "provider:physical_network": "public", "router:external": True}
public = lab.subnet("203.0.113.0/24", lab.make("network", **flat)["id"])["network_id"]
ipv4 = lab.subnet("10.0.0.0/24")
ipv6 = lab.subnet("fd00::/64", ipv4["network_id"])
client = new_guest("client", "h1")
servers = [new_guest("near", "h1"), new_guest("far", "h2")]
router = lab.make("router", name="router", external_gateway_info={"network_id": public})
lab.cloud.ok("PUT", f"/network/v2.0/routers/{router['id']}/add_router_interface", {"subnet_id": ipv4["id"]})
floating = lab.make("floatingip", floating_network_id=public, port_id=servers[1]["id"])["floating_ip_address"]

for server in servers:
    for protocol, number in [("tcp", ECHO_PORT), ("tcp", IDLE_PORT), ("udp", OPEN_PORT)]:
        allow(server, protocol, number)
    in_thread(serve_echo, listen(server["name"], ECHO_PORT))
    check_new_rule(server)
in_thread(serve_echo, listen("h1", ECHO_PORT))
wait("the floating address", lambda: floating in sh("wire", f"ip -n {TAG}h1-router-{router['id']} address || :"), True)

streams = [Stream("client", address) for server in servers for address in server["ips"]]
streams += [Stream("h1", floating), Stream("client", "203.0.113.1")]
idle = [idle_connection(server) for server in servers]

forbidden = []
for source, target in [(client, servers[0]), (client, servers[1]), (servers[1], client)]:
    for address in target["ips"]:
        name = f"a datagram to the closed port of {target['name']} at {address}"
        receiver = new_socket(target["name"], SOCK_DGRAM, CLOSED_PORT, address)
        forbidden.append(Forbidden(name, udp_socket(source["name"], address), (address, CLOSED_PORT), receiver))
for forged, address in zip(["10.0.9.9", "fd00:9::9"], servers[1]["ips"], strict=True):
    # As a deprecated address, it is no other socket's source.
    sh("client", f"ip address add {forged} dev eth0 preferred_lft 0 {'nodad' * (':' in forged)}")
    receiver = new_socket("far", SOCK_DGRAM, OPEN_PORT, address)
    sender = new_socket("client", SOCK_DGRAM, address=forged)
    forbidden.append(Forbidden(f"a datagram from the forged {forged}", sender, (address, OPEN_PORT), receiver))
check_traffic()
has_release_one_table = not has_ipv6_table("h1")

say("upgrade: the cloud, then one agent after the other")
switch_cloud(LOLIGO)
for host in HOSTS:
    switch_agent(host, LOLIGO)
check_tables()

say("rollback")
for host in HOSTS:
    switch_agent(host, RELEASED)
    if has_release_one_table:
        # The manual asks for this step.
        sh(host, f"nft delete table bridge {TAG}{host}-flows6")
switch_cloud(RELEASED)

say("upgrade again, agents first")
for host in HOSTS:
    switch_agent(host, LOLIGO)
switch_cloud(LOLIGO)

say("finalize")
wait("finalizing", lambda: lab.cloud.ask("POST", "/compute/format-level/finalize")[0] < 300, True, LIMIT)
check_traffic()
check_tables()

say("only the filters have kept the forbidden datagrams out")
for port in [client, *servers]:
    lab.change("port", port, security_groups=[], port_security_enabled=False)
for traffic in forbidden:
    wait(traffic.name, traffic.has_arrived, True, LIMIT)

for stream in streams:
    print(f"   {stream.name}: {stream.lines} lines, longest pause {stream.longest_pause:.1f} s")
say("ok")
