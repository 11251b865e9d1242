"""Real traffic through load balancers: weights, monitors, persistence, L7 policies and a drain."""

import json
import re
import time
from collections import Counter
from socket import SOCK_DGRAM

import pytest

from harness import process
from harness.balancer_lab import PROXY_SOCKET, BalancerLab, Server, connect, fetch, listener, monitor, pool, process_status, who
from harness.cluster import loligo
from harness.network_lab import inside, sh
from harness.wait import wait_for, wait_until

WEIGHTS = {"a": 3, "b": 2, "c": 1}
# The ports of a site's listeners. nftables serves the first two, and HAProxy the others.
PORTS = {"tcp": 80, "udp": 53, "http": 88, "proxy": 89}
# How long a client waits where no answer must come.
SILENCE_SECONDS = 0.3

by_nftables_and_haproxy = pytest.mark.parametrize("kind", ["tcp", "http"])


class TrafficLab(BalancerLab):
    """`client`, `a` and `b` are in one network, and `c` in another. The host h1 has their router, and is the outside."""

    def __init__(self, folder):
        super().__init__(folder)
        for number in 1, 2:
            self.add_host(number, "--bridge", "public:br-ext")
            sh(f"h{number}", f"ip link add br-ext address 02:00:00:00:00:0{number} up type bridge")

        # A drain moves the router, so both hosts are on the public network.
        sh("h1", "ip link add uplink up master br-ext type veth peer uplink netns h2")
        sh("h2", "ip link set uplink up master br-ext")
        sh("h1", "ip address add 203.0.113.1/24 dev br-ext")
        self.start("h1")

        self.public = self.flat_network("public", is_external=True)
        self.subnet("203.0.113.0/24", self.public)
        self.front = self.subnet("10.0.0.0/24")
        self.ipv6 = self.subnet("fd00::/64", self.front["network_id"])
        back = self.subnet("10.0.1.0/24")
        self.until("router", self.router("router", self.public, self.front, back), "ACTIVE")

        self.start("h2")
        groups = [self.open_group()]
        self.ports = {
            "a": self.guest("a", "h1", self.front, self.ipv6, security_groups=groups),
            "b": self.guest("b", "h2", self.front, self.ipv6, security_groups=groups),
            "c": self.guest("c", "h2", back, security_groups=groups),
            "client": self.guest("client", "h1", self.front, self.ipv6),
        }

    def members_at(self, port, names="abc", **fields):
        members = []
        for name in names:
            fixed = self.ports[name]["fixed_ips"][0]
            endpoint = {"address": fixed["ip_address"], "subnet_id": fixed["subnet_id"], "protocol_port": port}
            members.append({"name": name, "weight": WEIGHTS[name]} | endpoint | fields)

        return members


class Site:
    """A whole balancer, made by one request. It has a listener and a pool for each name in PORTS."""

    def __init__(self, lab):
        def monitored(name, kind, members):
            return pool(name.upper(), *members, name=name, healthmonitor=monitor(kind, max_retries_down=2))

        pools = [
            monitored("tcp", "HTTP", lab.members_at(80, monitor_port=81)),
            monitored("udp", "UDP-CONNECT", lab.members_at(53)),
            monitored("http", "TCP", lab.members_at(80)),
            monitored("proxy", "PING", lab.members_at(80, "c")),
        ]
        protocols = {"tcp": "TCP", "udp": "UDP", "http": "HTTP", "proxy": "TCP"}
        listeners = [listener(protocols[name], port, {"name": name}, name=name) for name, port in PORTS.items()]

        self.lab = lab
        self.balancer = lab.balancer(lab.front, *listeners, pools=pools)
        self.address = self.balancer["vip_address"]
        self.ids = {}
        for kind in "pool", "listener":
            listed = lab.api("GET", f"{kind}s?loadbalancer_id={self.balancer['id']}")[f"{kind}s"]
            self.ids[kind] = {part["name"]: part["id"] for part in listed}

        self.await_health("tcp", "udp", "http", a="ONLINE", b="ONLINE", c="ONLINE")
        self.await_health("proxy", c="ONLINE")

    def await_health(self, *pools, **wanted):
        for name in pools:
            self.lab.await_health(self.ids["pool"][name], **wanted)

    def change(self, kind, name, /, **fields):
        self.lab.update(self.balancer, kind, self.ids[kind][name], **fields)

    def who(self, name, *request, source="client", **options):
        return who(source, self.address, PORTS[name], *request, **options)

    def shares(self, name, count, *request, source="client"):
        return Counter(self.who(name, *request, source=source) for _ in range(count))

    def get(self, *request):
        return fetch("client", self.address, PORTS["http"], *request)

    def connect(self, name):
        return connect("client", self.address, PORTS[name])

    def udp_flows(self):
        return [connect("client", self.address, PORTS["udp"], kind=SOCK_DGRAM) for _ in range(6)]

    def tcp_statistics(self):
        return self.lab.api("GET", f"listeners/{self.ids['listener']['tcp']}/stats")["stats"]

    def add_floating_ip(self):
        made = self.lab.make("floatingip", floating_network_id=self.lab.public, port_id=self.balancer["vip_port_id"])
        return made["floating_ip_address"]


@pytest.fixture(scope="module")
def lab(module_wire):
    return TrafficLab(module_wire)


@pytest.fixture
def servers(lab):
    servers = {name: Server(name) for name in WEIGHTS}
    yield servers
    for server in servers.values():
        server.stop()


@pytest.fixture
def site(lab, servers):
    return Site(lab)


def ask(flow):
    flow.send(b"?")
    return flow.recv(16).decode()


def await_answers(source, address):
    for port in PORTS["tcp"], PORTS["http"]:
        wait_until(f"an answer to {source} at port {port}", lambda port=port: who(source, address, port, seconds=1) in WEIGHTS)


def await_table_of_persistence(lab, site):
    """HAProxy hands its table on only after it has waited 10 s for its own predecessor's."""

    def has_resynchronized():
        with connect(lab.namespace(site.balancer), *PROXY_SOCKET) as proxy:
            proxy.sendall(b"show peers\n")
            flags = int(re.search(r"flags=(\w+)", proxy.makefile().read())[1], 16)

        local_and_remote = 0b11
        return flags & local_and_remote == local_and_remote

    wait_until("the proxy to have its table", has_resynchronized)


def test_weights_hold_for_tcp_udp_and_http(site):
    assert site.shares("tcp", 60) == {"a": 30, "b": 20, "c": 10}
    assert site.shares("http", 60) == {"a": 30, "b": 20, "c": 10}
    assert Counter(map(ask, site.udp_flows())) == WEIGHTS

    # A member reaches itself, too.
    for member in WEIGHTS:
        assert site.shares("tcp", 6, source=member) == WEIGHTS


def test_statistics_count_connections_bytes_and_malformed_requests(lab, site):
    def open_and_all():
        statistics = site.tcp_statistics()
        return statistics["active_connections"], statistics["total_connections"]

    for source in lab.ports:
        site.shares("tcp", 6, source=source)
    assert " 400 " in site.get("a b\0")

    with site.connect("tcp"):
        # A report from the middle of the requests above may have one open connection, too.
        wait_for("the open and all connections", open_and_all, (1, 25))

    statistics = site.tcp_statistics()
    assert statistics["total_connections"] == 25
    assert statistics["bytes_in"] > 25 * 200
    assert statistics["bytes_out"] > 25 * 200

    path = f"loadbalancers/{site.balancer['id']}/stats"
    wait_for("the malformed request", lambda: lab.api("GET", path)["stats"]["request_errors"], 1)


def test_a_floating_ip_answers_the_outside_and_each_subnet(site):
    floating = site.add_floating_ip()
    for source in "h1", "c", "client":
        await_answers(source, floating)


def test_a_member_that_fails_its_monitor_gets_no_new_connection_and_comes_back(lab, site, servers):
    flows = site.udp_flows()
    assert set(map(ask, flows)) == {"a", "b", "c"}

    servers["b"].is_healthy = False
    site.await_health("tcp", b="ERROR")
    assert site.shares("tcp", 40) == {"a": 30, "c": 10}
    assert lab.show(site.balancer)["operating_status"] == "DEGRADED"

    servers["b"].stop()
    site.await_health("udp", "http", b="ERROR")
    assert set(site.shares("http", 12)) == {"a", "c"}
    assert set(map(ask, flows)) == {"a", "c"}

    servers["b"].start()
    servers["b"].is_healthy = True
    site.await_health("tcp", "udp", "http", b="ONLINE")
    assert set(site.shares("http", 12)) == {"a", "b", "c"}
    assert lab.show(site.balancer)["operating_status"] == "ONLINE"


@pytest.mark.long
def test_a_member_is_out_within_a_second_after_its_monitors_time(site, servers):
    servers["b"].is_healthy = False
    began = time.monotonic()
    site.await_health("tcp", b="ERROR")
    # The monitor needs two probes, a second apart.
    assert time.monotonic() - began < 3


@by_nftables_and_haproxy
def test_persistence_outlasts_a_change_of_the_members(lab, site, kind):
    site.change("pool", kind, session_persistence={"type": "SOURCE_IP"})
    [chosen] = site.shares(kind, 12)
    if kind == "http":
        await_table_of_persistence(lab, site)

    members = lab.members_at(80, monitor_port=81) if kind == "tcp" else lab.members_at(80)
    for member in members:
        member["weight"] = 1 if member["name"] == chosen else 99
    lab.set_members(site.balancer, site.ids["pool"][kind], members)
    wait_for("the old proxy to end", lambda: len(lab.proxies(site.balancer)), 1)
    assert site.shares(kind, 12) == {chosen: 12}

    site.change("pool", kind, session_persistence=None)
    assert len(site.shares(kind, 199)) == 3


@by_nftables_and_haproxy
def test_the_source_chooses_the_member(site, kind):
    site.change("pool", kind, lb_algorithm="SOURCE_IP")
    assert len(site.shares(kind, 40)) == 1

    site.change("pool", kind, lb_algorithm="SOURCE_IP_PORT")
    assert len(site.shares(kind, 40)) in (2, 3)


def test_a_cookie_chooses_the_member(site):
    site.change("pool", "http", session_persistence={"type": "HTTP_COOKIE"})
    cookie = re.search(r"SRV=[^;\r]+", site.get())[0]
    assert len(site.shares("http", 12, "/", f"Cookie: {cookie}")) == 1


@by_nftables_and_haproxy
def test_a_listener_admits_only_its_allowed_cidrs_and_its_number_of_connections(lab, site, kind):
    site.change("listener", kind, allowed_cidrs=[lab.ports["a"]["ips"][0], "10.0.1.0/24", "10.0.1.0/25"])
    assert site.who(kind, source="a")
    assert site.who(kind, source="c")
    assert not site.who(kind, seconds=SILENCE_SECONDS)

    site.change("listener", kind, allowed_cidrs=None, connection_limit=2)
    with site.connect(kind), site.connect(kind):
        assert not site.who(kind, seconds=SILENCE_SECONDS)
    assert site.who(kind)

    site.change("listener", kind, connection_limit=-1)
    with site.connect(kind), site.connect(kind):
        assert site.who(kind)


def test_members_learn_the_clients_address_by_the_proxy_protocol_or_a_header(lab, site):
    client = lab.ports["client"]["ips"][0]
    assert f"c\nPROXY TCP4 {client} {site.address} " in fetch("client", site.address, PORTS["proxy"])

    site.change("listener", "http", insert_headers={"X-Forwarded-For": "true", "X-Forwarded-Port": "true"})
    head = site.get().lower()
    assert f"x-forwarded-for: {client}" in head
    assert "x-forwarded-port: 88" in head


def test_l7_policies_reject_and_redirect(lab, site):
    def policy(action, *rules, **fields):
        rules = [dict(zip(["type", "compare_type", "value", "key", "invert"], rule, strict=False)) for rule in rules]
        lab.create("l7policy", listener_id=site.ids["listener"]["http"], action=action, rules=rules, **fields)

    # These have what HAProxy's configuration would take for syntax.
    text = "-i a\"b' #${HOME} {} \\n,x"
    url = 'http://example.org/%41?%[src]#"${HOME}'
    only_c = lab.create("pool", loadbalancer_id=site.balancer["id"], **pool("HTTP", *lab.members_at(80, "c")))["id"]
    policy("REJECT", ("PATH", "STARTS_WITH", "/secret"), ("COOKIE", "EQUAL_TO", "yes", "staff", True))
    policy("REDIRECT_TO_POOL", ("FILE_TYPE", "EQUAL_TO", "png"), redirect_pool_id=only_c, position=1)
    policy("REDIRECT_TO_URL", ("HEADER", "EQUAL_TO", text, "X-Text"), redirect_url=url, redirect_http_code=307)
    policy("REDIRECT_PREFIX", ("HOST_NAME", "REGEX", r"^old\d+\.example$"), redirect_prefix="https://new.example")
    lab.settle(site.balancer)

    assert " 403 " in site.get("/secret")
    assert " 200 " in site.get("/secret", "Cookie: staff=yes")
    assert site.shares("http", 6, "/open/a.b.png") == {"c": 6}
    assert " 403 " in site.get("/secret/a.png")
    assert "location: https://new.example/x\r\n" in site.get("/x", "Host: OLD7.example:88")

    redirection = site.get("/", f"X-Text: {text}")
    assert " 307 " in redirection
    assert f"location: {url}\r\n" in redirection


def test_the_proxy_has_no_privileges_and_comes_back_when_it_dies(lab, site):
    [proxy] = lab.proxies(site.balancer)
    status = process_status(proxy)
    assert set(status["Uid"]) == {"65534"}
    assert int(status["CapEff"][0], 16) == 0

    process.kill(proxy)
    wait_until("a new proxy", lambda: site.who("http") in WEIGHTS)


def test_a_balancer_and_its_connections_outlive_the_agent(lab, site):
    site.change("listener", "http", timeout_client_data=600_000)
    held = [site.connect("tcp"), site.connect("http")]

    lab.kill(site.balancer["host"])
    try:
        assert site.who("http")
        assert site.who("tcp")
    finally:
        lab.start(site.balancer["host"])

    # The new agent has taken the balancer over once it has applied a change.
    site.change("pool", "tcp", name="tcp")
    for connection in held:
        connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
        assert b" 200 " in connection.recv(64)


def test_monitors_speak_tls(lab, background):
    process.run("openssl req -x509 -newkey ed25519 -nodes -subj /CN=a -keyout member.pem -out member.pem")
    with inside("a"):
        background.start("member", "openssl s_server -quiet -www -accept 443 -cert member.pem")

    balancer = lab.balancer(lab.front)
    for kind in "HTTPS", "TLS-HELLO":
        fields = pool("HTTPS", *lab.members_at(443, "ab"), healthmonitor=monitor(kind, max_retries_down=2))
        made = lab.create("pool", loadbalancer_id=balancer["id"], **fields)
        lab.await_health(made["id"], a="ONLINE", b="ERROR")


def test_an_ipv6_address_leads_to_members_of_either_version(lab, servers):
    members = [{"name": name, "address": lab.ports[name]["ips"][1], "protocol_port": 80} for name in "ab"]
    to_ipv6 = listener("TCP", 80, pool("TCP", *members, name="ipv6", healthmonitor=monitor("PING")))
    to_ipv4 = listener("TCP", 84, pool("TCP", *lab.members_at(80, "ac")))
    address = lab.balancer(lab.ipv6, to_ipv6, to_ipv4)["vip_address"]
    [monitored] = lab.api("GET", "pools?name=ipv6")["pools"]
    lab.await_health(monitored["id"], a="ONLINE", b="ONLINE")

    assert {who("client", address, 80) for _ in range(4)} == {"a", "b"}
    assert {who("client", address, 84) for _ in range(4)} == {"a", "c"}


def test_a_balancer_is_no_router_and_does_not_reach_its_host(lab, site):
    sh("client", f"ip route add 10.0.1.0/24 via {site.address}")
    answer = who("client", lab.ports["c"]["ips"][0], 80, seconds=SILENCE_SECONDS)
    sh("client", "ip route delete 10.0.1.0/24")
    assert not answer

    host = site.balancer["host"]
    devices = json.loads(sh(host, f"ip -j link show master lob-{lab.front['network_id'][:11]}"))
    [leg] = [device["ifname"] for device in devices if site.balancer["vip_port_id"][:11] in device["ifname"]]
    assert f'iifname "{leg[:4]}*" drop' in sh(host, "nft list ruleset")


def test_a_drain_moves_a_balancer_with_its_statistics(lab, site, request):
    floating = site.add_floating_ip()
    await_answers("h1", floating)
    site.shares("tcp", 6)
    wait_until("the statistics", lambda: site.tcp_statistics()["total_connections"] >= 7)
    before = site.tcp_statistics()["total_connections"]

    [old] = lab.holders(site.balancer)
    [new] = {"h1", "h2"} - {old}
    request.addfinalizer(lambda: loligo("cloud host enable", old, "--dir", lab.folder / "cloud"))
    loligo("cloud host drain", old, "--dir", lab.folder / "cloud")
    assert lab.active(site.balancer)["host"] == new
    assert lab.holders(site.balancer) == [new]

    await_answers("client", site.address)
    await_answers("h1", floating)
    wait_until("the total to go on", lambda: site.tcp_statistics()["total_connections"] >= before + 2)


def test_a_deletion_leaves_nothing(lab, site):
    site.add_floating_ip()
    [proxy] = lab.proxies(site.balancer)
    assert lab.cloud.ask("DELETE", f"/network/v2.0/ports/{site.balancer['vip_port_id']}")[0] == 409

    lab.api("DELETE", f"loadbalancers/{site.balancer['id']}?cascade=true")
    wait_for("its namespace to go", lambda: lab.holders(site.balancer), [])
    wait_until("its proxy to end", lambda: not process.is_running(proxy))
    wait_until("its devices to go", lambda: "loa-" not in sh("h1", "ip link") + sh("h2", "ip link"))
    assert lab.cloud.ok("GET", "/network/v2.0/ports?device_owner=network:load_balancer")["ports"] == []
