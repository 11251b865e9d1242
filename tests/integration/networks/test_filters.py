"""Real agents' filters: connection tracking, names, tunnels, ports and routers that fail, and rules that vanish."""

import contextlib
import errno
import json
import os
import shutil
import signal
import socket
import struct
import threading
import time
from pathlib import Path
from socket import SOCK_DGRAM, SOCK_RAW, SOCK_STREAM

import pytest

from harness import process
from harness.network_lab import API, Lab, inside, new_socket, processes_in, sh, tap
from harness.wait import LIMIT_SECONDS, wait_for, wait_until

SET_SIZE = 1 << 16
VXLAN_PORT = 4789

# No value that the API takes is known to fail. So h1's `nft` spoils two of them, and counts the searches.
SPOILING_NFT = """#!/bin/sh
case "$*" in *--check*) echo >>{searches};; esac
case "$*" in *"-f -") sed 's/dport 666-666/dport 666-665/; s,203.0.113.66 :,203.0.113.66/99 :,' | {nft} "$@"; exit;; esac
exec {nft} "$@"
"""


class FilterLab(Lab):
    """`client` and `server` are on h1 and `far` on h2, behind a router. `direct` is in the public network."""

    def __init__(self, folder):
        super().__init__(folder)
        self.add_host(1, "--bridge", "public:br-ext", "--bridge", "lost:br-lost", "--nat-bridge", "br-ext:203.0.113.0/24")
        self.add_host(2)
        sh(
            "h1",
            """ip link add br-ext address 02:00:00:00:00:01 up type bridge
            ip address add 203.0.113.1/24 dev br-ext; echo 1 >/proc/sys/net/ipv4/ip_forward""",
        )

        self.searches = folder / "searches"
        (folder / "nft").write_text(SPOILING_NFT.format(searches=self.searches, nft=shutil.which("nft")))
        (folder / "nft").chmod(0o755)
        self.commands["h1"][:0] = ["env", f"PATH={folder}:{os.environ['PATH']}"]
        self.start("h1")
        self.start("h2")
        self.cloud.ok("PUT", f"{API}/quotas/{self.cloud.project}", {"quota": {"security_group": -1}})

        # Addresses are drawn at random, and 203.0.113.66 must stay free for the one that the host refuses.
        pools = [{"start": "203.0.113.100", "end": "203.0.113.254"}]
        self.public = self.flat_network("public", is_external=True)
        outside = self.subnet("203.0.113.0/24", self.public, allocation_pools=pools)
        self.private = self.make("network")
        self.subnets = [self.subnet(cidr, self.private["id"]) for cidr in ("10.0.0.0/24", "fd00::/64")]
        self.gateway = self.router("router", self.public, self.subnets[0])

        self.far = self.private_guest("far", "h2", ("udp", 7), ("tcp", 80))
        self.server = self.private_guest("server", "h1", ("tcp", 80), ("tcp", 81), ("udp", 7), ("udp", 8))
        self.client = self.private_guest("client", "h1")
        self.guest("direct", "h1", outside, security_groups=[self.group()])
        self.until("router", self.gateway, "ACTIVE")

        self.listener = new_socket("server", SOCK_STREAM, 80)
        self.listener.listen()

    def allow(self, group, protocol, port):
        ports = {"port_range_min": port, "port_range_max": port}
        return self.make("security_group_rule", security_group_id=group, direction="ingress", protocol=protocol, **ports)

    def group(self, *open_ports, **fields):
        group = self.make("security_group", name="own", **fields)["id"]
        for protocol, port in open_ports:
            self.allow(group, protocol, port)

        return group

    def private_guest(self, name, host, *open_ports):
        port = self.guest(name, host, *self.subnets, security_groups=[self.group(*open_ports)])
        port["ipv4"], port["ipv6"] = port["ips"]
        return port

    def port(self, name, status="ACTIVE", network=None, group=None):
        """One on h1 without a guest. Once it has its status, that host has applied all earlier changes."""
        port = self.make("port", name=name, network_id=network or self.private["id"], security_groups=[group or self.group()])
        self.bind(port, "h1")
        return self.until("port", port, status)

    def connect(self, source_port=0):
        """Both ends of a connection from the client to the server."""
        near = new_socket("client", SOCK_STREAM, source_port)
        near.connect((self.server["ipv4"], 80))
        return near, self.listener.accept()[0]


@pytest.fixture(scope="module")
def lab(module_wire):
    return FilterLab(module_wire)


def udp(space, port=0, address="0.0.0.0"):
    return new_socket(space, SOCK_DGRAM, port, address)


def deliver(sender, to, receiver, payload=b"marker"):
    """Repeats a datagram until it arrives. Returns all that came before it, and its source."""
    before = []

    def source_of_payload():
        sender.sendto(payload, to)
        with contextlib.suppress(TimeoutError):
            while True:
                data, source = receiver.recvfrom(2000)
                # A tunnel takes its headers off.
                if payload.endswith(data):
                    return source
                before.append(data)

    receiver.settimeout(0.05)
    return before, wait_until(f"a datagram at {to}", source_of_payload)


def test_a_hosts_first_guest_is_filtered(lab):
    """The filters of `far` are older than its host's first bridge, which matters to `br_netfilter`."""
    to_server = (lab.server["ipv4"], 7)
    target = udp("server", 7)
    honest = udp("far", address=lab.far["ipv4"])
    _, source = deliver(honest, to_server, target, b"first")
    deliver(target, source, honest)

    sh("far", "ip address add 10.0.9.9/32 dev eth0")
    udp("far", address="10.0.9.9").sendto(b"forged", to_server)
    sh("far", "ip address delete 10.0.9.9/32 dev eth0")
    assert b"forged" not in deliver(honest, to_server, target)[0]


def test_closed_connections_are_forgotten_soon_and_no_others(lab):
    def long_lived():
        """The source ports of this test's connections that either port remembers for more than a minute."""
        found = []
        for name in f"known4-from-{tap(lab.client)}", f"known4-to-{tap(lab.server)}":
            listed = json.loads(sh("h1", f"nft -j list set bridge labh1-flows {name}"))
            for entry in listed["nftables"][1]["set"]["elem"]:
                protocol, _, port, *_ = entry["elem"]["val"]["concat"]
                if protocol in ("tcp", 6) and 2000 <= port <= 2005 and entry["elem"]["expires"] > 60:
                    found.append(port)

        return sorted(found)

    def close_in_turn(first, second):
        first.shutdown(socket.SHUT_WR)
        assert second.recv(1) == b""
        second.sendall(b"x")
        assert first.recv(1) == b"x", "a half-closed connection goes on"
        second.close()
        assert first.recv(1) == b""
        first.close()

    def reset(first, second):
        first.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        first.close()
        second.close()

    kept = lab.connect(2000)
    close_in_turn(*lab.connect(2001))
    close_in_turn(*reversed(lab.connect(2002)))
    reset(*lab.connect(2003))
    reset(*reversed(lab.connect(2004)))
    assert new_socket("client", SOCK_STREAM, 2005).connect_ex((lab.server["ipv4"], 81)) == errno.ECONNREFUSED
    wait_for("closed connections to expire soon", long_lived, [2000, 2000])

    again = lab.connect(2003)
    wait_for("a new connection with the same addresses to last", long_lived, [2000, 2000, 2003, 2003])

    # Another port comes and goes.
    passing = lab.port("passing")
    assert tap(passing) in sh("h1", "nft -t list sets bridge")
    lab.bind(passing, None)
    wait_until("the port's sets to go", lambda: f"overflow-{tap(passing)}" not in sh("h1", "nft -t list sets bridge"))
    for near, far in kept, again:
        far.sendall(b"x")
        assert near.recv(1) == b"x"


def test_replies_pass_where_no_rule_allows_them(lab):
    """The client has no ingress rule, and the other guest no egress rule."""
    other = lab.private_guest("other", "h1")
    [group] = other["security_groups"]
    for rule in lab.get("security_group", {"id": group})["security_group_rules"]:
        lab.delete("security_group_rule", rule)
    for ethertype in "IPv4", "IPv6":
        lab.make("security_group_rule", security_group_id=group, direction="ingress", ethertype=ethertype)

    # The last change comes first: once a datagram of IPv6 arrives, all are applied.
    for version in "ipv6", "ipv4":
        address = other[version]
        echo = udp("other", 7, address)
        asker = udp("client", 1000, lab.client[version])
        silent = udp("client", 1001, lab.client[version])

        _, source = deliver(asker, (address, 7), echo)
        echo.sendto(b"unasked", silent.getsockname())
        deliver(echo, source, asker)
        deliver(silent, (address, 7), echo, b"now")
        assert b"unasked" not in deliver(echo, silent.getsockname(), silent)[0]

        sh("client", f"ping -q -c 1 -w {LIMIT_SECONDS - 1} {address}")
        with new_socket("other", SOCK_STREAM, 80, address) as listener:
            listener.listen()
            with new_socket("client", SOCK_STREAM, address=lab.client[version]) as near:
                near.connect((address, 80))
                listener.accept()[0].sendall(b"x")
                assert near.recv(1) == b"x"


def test_a_stateless_group_lets_no_reply_in(lab):
    port = lab.private_guest("stateless", "h1")
    group = lab.group(("udp", 1001), stateful=False)
    lab.change("port", port, security_groups=[group])
    wait_until("the end of its tracking", lambda: tap(port) not in sh("h1", "nft -t list table bridge labh1-flows"))

    echo = udp("server", 7)
    closed = udp("stateless", 1000)
    _, source = deliver(closed, (lab.server["ipv4"], 7), echo)
    echo.sendto(b"reply", source)
    deliver(echo, (port["ipv4"], 1001), udp("stateless", 1001))

    lab.allow(group, "udp", 1000)
    assert b"reply" not in deliver(echo, source, closed)[0]


def test_a_change_leaves_the_rest_of_the_tables_alone(lab):
    def handles():
        """Each reload would give the rules new ones."""
        return sh("h1", "nft -a list chain bridge labh1-flows recall-forward; nft -a list table bridge labh1 | head -n 1")

    before = handles()
    port = lab.port("changing")
    lab.allow(port["security_groups"][0], "tcp", 4242)
    lab.change("port", port, allowed_address_pairs=[{"ip_address": "10.0.7.0/24"}])
    wait_until("both changes", lambda: all(text in sh("h1", "nft list table bridge labh1") for text in ("4242", "10.0.7.0/24")))

    lab.bind(port, None)
    wait_until("the port to leave no trace", lambda: port["id"][:11] not in sh("h1", "nft -t list ruleset; ip link"))
    assert handles() == before


def test_the_next_change_mends_a_device_that_left_its_bridge(lab):
    sh("h1", f"ip link set {tap(lab.server)} nomaster")
    lab.allow(lab.server["security_groups"][0], "udp", 4243)
    deliver(udp("client"), (lab.server["ipv4"], 4243), udp("server", 4243))


def test_the_resolver_answers_the_names_of_ports(lab):
    """The C library asks its host's services, by UDP and by TCP. The named port is on another host."""

    def resolved(query, options="timeout:30"):
        Path("resolv.conf").write_text(f"nameserver 169.254.169.254\nsearch example.org\noptions {options}\n")
        script = f"mount --bind resolv.conf /etc/resolv.conf; getent -s dns {query} || :"
        with inside("client"):
            return set(process.run("unshare --mount sh -ec", script).split())

    lab.change("network", lab.private, dns_domain="example.org.")
    lab.change("port", lab.far, dns_name="far")
    wait_until("the name", lambda: lab.far["ipv4"] in resolved("ahostsv4 far", "timeout:1 attempts:1"))

    assert resolved("hosts far.example.org", "use-vc") == {lab.far["ipv6"], "far.example.org"}
    for address in lab.far["ips"]:
        assert resolved(f"hosts {address}") == {address, "far.example.org"}


def vxlan(lab, payload):
    """A datagram from the client to the far guest's open port, as a tunnel carries it."""
    addresses = socket.inet_aton(lab.client["ipv4"]) + socket.inet_aton(lab.far["ipv4"])
    header = struct.pack("!BBHIBBH", 0x45, 0, 28 + len(payload), 0, 64, 17, 0) + addresses
    checksum = 0xFFFF - sum(struct.unpack("!10H", header)) % 0xFFFF
    packet = header[:10] + struct.pack("!H", checksum) + addresses + struct.pack("!4H", 9, 7, 8 + len(payload), 0)

    macs = bytes.fromhex((lab.far["mac_address"] + lab.client["mac_address"]).replace(":", ""))
    return struct.pack("!II", 1 << 27, lab.private["provider:segmentation_id"] << 8) + macs + b"\x08\x00" + packet + payload


def test_tunnels_end_at_an_address_of_their_host(lab, tmp_path):
    assert "local 198.51.100.2 " in sh("h2", "ip -d link show type vxlan")

    shutil.copy(lab.folder / "h2/secret", tmp_path)
    process.refused(1, "198.51.100.9 is not this host's", *lab.commands["h2"], "--dir", tmp_path, "--tunnel-address=198.51.100.9")


def test_only_hosts_send_into_tunnels(lab):
    floating = lab.make("floatingip", floating_network_id=lab.public, port_id=lab.server["id"])["floating_ip_address"]
    wait_until("the floating address", lambda: floating in sh(f"labh1-router-{lab.gateway['id']}", "ip address"))

    target = udp("far", 7)
    control = udp("h2", 4790)
    for space in "wire", "client", "server", "direct":
        sender = udp(space)
        # The way is open, and behind the NAT of their host guests have its address.
        _, (source, _) = deliver(sender, ("198.51.100.2", 4790), control, space.encode())
        assert source == ("198.51.100.254" if space == "wire" else "198.51.100.1"), space

        for address in "198.51.100.2", "192.0.2.2":
            sender.sendto(vxlan(lab, b"from " + space.encode()), (address, VXLAN_PORT))

    host = udp("h1", address="198.51.100.1")
    host.sendto(vxlan(lab, b"to another address"), ("192.0.2.2", VXLAN_PORT))
    assert deliver(host, ("198.51.100.2", VXLAN_PORT), target, vxlan(lab, b"marker"))[0] == []


def test_a_guests_own_tunnel_passes(lab):
    deliver(udp("client"), ("198.51.100.254", VXLAN_PORT), udp("wire", VXLAN_PORT))


def test_ports_and_routers_fail_alone_say_why_and_recover(lab):
    group = lab.group()
    spoilt_rule = lab.allow(group, "tcp", 666)
    refused = lab.port("refused", "ERROR", group=group)
    assert refused["status_reason"].startswith("The host refuses the filter rules: Range")
    assert refused["binding:vif_details"]["status_reason"] == refused["status_reason"]
    searches = lab.searches.read_text()
    assert searches

    without_bridge = lab.subnet("10.1.0.0/24", lab.flat_network("lost"))["network_id"]
    lost = lab.port("lost", "ERROR", network=without_bridge)
    assert "br-lost" in lost["status_reason"]

    checks = lab.cloud.ok("GET", "/compute/operator/health")["checks"]
    failed = [check["message"].split(":")[0] for check in checks if check["code"] == "CLOUD_NETWORK_FAILED"]
    assert failed == ["h1 (compute host) has failed ports in private networks", "lost@h1 (physical network) has failed ports"]

    behind = lab.subnet("10.2.0.0/24")
    broken = lab.router("broken", lab.public, behind)
    inner = lab.guest("inner", "h1", behind)
    floating = lab.make("floatingip", floating_network_id=lab.public, floating_ip_address="203.0.113.66", port_id=inner["id"])
    assert "filter rules" in lab.until("router", broken, "ERROR")["status_reason"]
    assert lab.get("floatingip", floating)["status"] == "DOWN"
    assert "policy drop" in sh(f"labh1-router-{broken['id']}", "nft list ruleset")

    lab.private_guest("late", "h1")
    deliver(udp("late"), ("198.51.100.254", 7), udp("wire", 7))
    assert lab.get("router", lab.gateway)["status"] == "ACTIVE"
    assert lab.searches.read_text() == searches, "the refused port is searched for once"

    sh("h1", "ip link add br-lost type bridge")
    lab.delete("security_group_rule", spoilt_rule)
    lab.delete("floatingip", floating)
    for kind, resource in ("port", refused), ("port", lost), ("router", broken):
        assert "status_reason" not in lab.until(kind, resource, "ACTIVE")


def loaded_rules():
    """All that the first host's agent has loaded, without the connections."""
    listings = ["list table bridge labh1", "-t list table bridge labh1-flows", "-t list table bridge labh1-flows6"]
    listings += ["list table inet labh1-tunnels", "list table inet br-ext"]
    return sorted(sh("h1", "; ".join(f"nft {listing} 2>&1 || :" for listing in listings)).splitlines())


def guard_tables():
    return sh("h1", "nft list tables").count("-guard")


class Traffic(threading.Thread):
    """Datagrams each millisecond that must not arrive: at a guest's closed port, and from a guest at its host."""

    def __init__(self, lab, promised_seconds):
        super().__init__(daemon=True)
        self.server = lab.server["ipv4"]
        self.promised_seconds = promised_seconds
        self.rules = loaded_rules()
        self.open = udp("server", 8)
        self.closed = [udp("server", 9), udp("h1", 9)]
        self.client = udp("client")
        self.direct = udp("direct")
        self.is_over = threading.Event()

    def run(self):
        while not self.is_over.wait(0.001):
            self.client.sendto(b"x", (self.server, 9))
            self.direct.sendto(b"x", ("203.0.113.1", 9))

    def take_leaked(self):
        count = 0
        for receiver in self.closed:
            receiver.setblocking(False)
            with contextlib.suppress(BlockingIOError):
                while receiver.recv(1):
                    count += 1

        return count

    def assert_undone(self, command):
        """The agent undoes a command of nft, and no closed port is open meanwhile."""
        sh("h1", f"nft '{command}'")
        began = time.monotonic()
        deliver(self.client, (self.server, 8), self.open, str(began).encode())
        if self.promised_seconds:
            assert time.monotonic() - began < self.promised_seconds, f"the open port was closed too long by: {command}"

        wait_until(f"the rules after: {command}", lambda: loaded_rules() == self.rules)
        assert self.take_leaked() == 0, command


@pytest.fixture(params=[pytest.param(None, id="in the end"), pytest.param(1, id="within a second", marks=pytest.mark.long)])
def traffic(lab, request):
    # The rules are read when no change is under way.
    lab.port("latest")
    traffic = Traffic(lab, request.param)
    traffic.start()

    yield traffic
    traffic.is_over.set()
    traffic.join()


def test_vanished_rules_come_back(lab, traffic):
    to_server = "to-" + lab.server["id"][:11]
    for command in [
        "flush ruleset",
        "flush table bridge labh1",
        "delete table bridge labh1-flows",
        "delete table bridge labh1-flows6",
        "flush chain bridge labh1 to-forward",
        "flush chain bridge labh1 mark-forward",
        f"flush chain bridge labh1 {to_server}",
        f'delete element bridge labh1 to {{ "{tap(lab.server)}" }}',
        f'delete element bridge labh1 taps {{ "{tap(lab.server)}" }}',
        "add table bridge labh1-flows { flags dormant; }",
        "flush chain inet br-ext input",
        "delete table inet labh1-tunnels",
    ]:
        traffic.assert_undone(command)

    handle = sh("h1", f"nft -a list chain bridge labh1 {to_server} | grep drop").split()[-1]
    traffic.assert_undone(f"delete rule bridge labh1 {to_server} handle {handle}")


def guard_processes(word):
    def has_word(pid):
        with contextlib.suppress(OSError):
            return word in Path(f"/proc/{pid}/cmdline").read_text().split("\0")

    return list(filter(has_word, processes_in("h1")))


@pytest.mark.parametrize("word", ["-i", "loligo-guard"], ids=["nft", "keeper"])
def test_vanished_rules_come_back_after_the_guard_has_died(traffic, word):
    wait_for("the guards of former agents to go", guard_tables, 2)
    [nft] = guard_processes("-i")
    [victim] = guard_processes(word)
    process.kill(victim)

    wait_until("the guard to end", lambda: not process.is_running(nft))
    wait_for("a new guard's tables", guard_tables, 2)
    traffic.assert_undone("flush ruleset")


def test_a_flush_opens_nothing_while_the_agent_is_down(lab, traffic):
    wait_until("the saved copy", lambda: list(lab.folder.glob("h1/*.nft")))
    wait_for("the guards of former agents to go", guard_tables, 2)
    [former] = guard_processes("-i")
    traffic.promised_seconds = None

    lab.kill("h1")
    try:
        traffic.assert_undone("flush ruleset")
        traffic.assert_undone("delete table bridge labh1")
    finally:
        lab.start("h1")

    wait_until("the former guard to give way", lambda: not process.is_running(former))
    wait_for("the new guard's tables", guard_tables, 2)
    assert traffic.take_leaked() == 0


def test_the_saved_rules_serve_without_an_agent_and_without_the_cloud(lab, traffic, request):
    wait_until("the saved copy", lambda: list(lab.folder.glob("h1/*.nft")))
    cloud = int((lab.folder / "cloud/cloud.pid").read_text())
    os.kill(cloud, signal.SIGSTOP)
    request.addfinalizer(lambda: os.kill(cloud, signal.SIGCONT))

    lab.kill("h1")
    try:
        # The guard is gone too, and the host's own firewall includes the copy.
        process.kill(*guard_processes("-i"))
        wait_for("the guard's tables to go", guard_tables, 0)
        Path("nftables.conf").write_text(f'flush ruleset\ninclude "{lab.folder}/h1/*.nft"\n')
        sh("h1", "nft -f nftables.conf")
        assert loaded_rules() == traffic.rules

        sh("h1", "nft flush ruleset")
        wait_until("the closed port to leak without any rules", traffic.take_leaked)
    finally:
        lab.start("h1")

    wait_until("the saved rules", lambda: loaded_rules() == traffic.rules)
    wait_for("the guard's tables", guard_tables, 2)
    traffic.take_leaked()
    traffic.assert_undone("flush ruleset")


def flood(space, address, ports):
    """Datagrams of more connections than a set holds. `ports` makes a source and a destination port of two numbers."""
    with inside(space), socket.socket(socket.AF_INET, SOCK_RAW, socket.IPPROTO_UDP) as raw:
        for number in range(SET_SIZE + 1000):
            raw.sendto(struct.pack("!4H", *ports(1000 + number // 2, 7 + number % 2), 8, 0), (address, 0))


@pytest.mark.long
def test_a_flood_fills_no_set_that_others_need(lab):
    rogue = lab.private_guest("rogue", "h1")
    sink = lab.private_guest("sink", "h1", ("udp", None))
    deliver(udp("server"), (sink["ipv4"], 7), udp("sink", 7))
    deliver(udp("rogue"), (lab.server["ipv4"], 7), udp("server", 7))

    flood("rogue", lab.server["ipv4"], lambda high, low: (high, low))
    assert sh("h1", f"nft list set bridge labh1-flows known4-from-{tap(rogue)}").count("expires") == SET_SIZE
    # As if the server answered as many connections again, for which there was no room.
    flood("server", sink["ipv4"], lambda high, low: (low, high))

    for end in lab.connect():
        end.close()

    echo = udp("far", 7)
    for space in "client", "server":
        asker = udp(space)
        _, source = deliver(asker, (lab.far["ipv4"], 7), echo, space.encode())
        deliver(echo, source, asker)
