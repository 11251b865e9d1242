"""Load balancers treat real traffic as Octavia's amphorae do: policies, probes, retries and reloads."""

from pathlib import Path

import pytest

from harness.balancer_lab import API, BalancerLab, Server, connect, fetch, listener, monitor, pool, serve_tcp, who
from harness.balancer_tls import serving
from harness.network_lab import inside, processes_in, sh
from harness.process import run
from harness.wait import wait_for

CLOSED_PORT = 99
OK = b"HTTP/1.0 200 OK\r\n\r\n"


class AmphoraLab(BalancerLab):
    """One host, with the members `a` and `b`, and `client`."""

    def __init__(self, folder):
        super().__init__(folder)
        self.add_host(1)
        self.start("h1")

        self.ipv4 = self.subnet("10.0.0.0/24")
        self.ipv6 = self.subnet("fd00::/64", self.ipv4["network_id"])
        self.ips = {}
        for name in "a", "b", "client":
            self.ips[name] = self.guest(name, "h1", self.ipv4, self.ipv6, port_security_enabled=False)["ips"]

        Server("a")
        Server("b")

    def member(self, name, port=80, **fields):
        return {"name": name, "address": self.ips[name][0], "protocol_port": port} | fields


@pytest.fixture(scope="module")
def lab(module_wire):
    return AmphoraLab(module_wire)


@pytest.fixture
def key_and_certificate():
    run("openssl req -x509 -newkey ed25519 -nodes -subj /CN=a -keyout member.pem -out member.pem")
    return Path("member.pem")


def policy(action, kind, comparison, value, rule=None, **fields):
    return {"action": action, "rules": [{"type": kind, "compare_type": comparison, "value": value} | (rule or {})]} | fields


def test_policies_reject_what_octavia_rejects(lab):
    policies = [
        policy("REDIRECT_TO_POOL", "PATH", "STARTS_WITH", "/", redirect_pool={"name": "disabled"}),
        policy("REDIRECT_TO_POOL", "PATH", "STARTS_WITH", "/shop", redirect_pool={"name": "shop"}),
        policy("REDIRECT_TO_URL", "PATH", "ENDS_WITH", "/moved", redirect_url="http://example.org/"),
        policy("REDIRECT_PREFIX", "PATH", "ENDS_WITH", "/old", redirect_prefix="http://example.org", redirect_http_code=301),
        policy("REJECT", "PATH", "CONTAINS", "/private"),
        policy("REJECT", "FILE_TYPE", "REGEX", r"\.(key|pem)$"),
        policy("REJECT", "FILE_TYPE", "ENDS_WITH", ".sql"),
        policy("REJECT", "FILE_TYPE", "EQUAL_TO", ".tar.gz"),
        policy("REJECT", "FILE_TYPE", "EQUAL_TO", "log"),
        policy("REJECT", "HOST_NAME", "EQUAL_TO", "staff.example:88"),
        policy("REJECT", "HOST_NAME", "EQUAL_TO", "lab.example"),
        policy("REJECT", "HEADER", "EQUAL_TO", "192.0.2.66", {"key": "X-Forwarded-For"}),
        policy("REJECT", "HEADER", "CONTAINS", '"Bad Bot"', {"key": "User-Agent"}),
    ]
    pools = [pool("HTTP", lab.member("b"), name="shop"), pool("HTTP", lab.member("b"), name="disabled", admin_state_up=False)]
    balancer = lab.balancer(lab.ipv4, listener("HTTP", 88, pool("HTTP", lab.member("a")), l7policies=policies), pools=pools)

    def outcome(*request):
        head, _, body = fetch("client", balancer["vip_address"], 88, *request).partition("\r\n\r\n")
        status = int(head.split()[1])
        return body.split("\n")[0] if status == 200 else status

    expected = {
        ("/",): "a",
        ("/blog",): "a",
        ("/shop",): "b",
        ("/shop/moved",): 302,
        ("/shop/old",): 301,
        ("/shop/private/moved",): 403,
        ("/site.key",): 403,
        ("/.key",): 403,
        ("/dump.sql",): 403,
        ("/all.tar.gz",): 403,
        ("/error.log",): 403,
        ("/", "Host: STAFF.example:88"): 403,
        ("/", "Host: lab.example:88"): 403,
        ("/", "X-Forwarded-For: 192.0.2.1, 192.0.2.66"): 403,
        ("/", "User-Agent: A Bad Bot/1"): 403,
    }
    assert {request: outcome(*request) for request in expected} == expected


@pytest.mark.parametrize(
    ("protocol", "port", "signature"), [("PROXY", 91, b"PROXY TCP4 "), ("PROXYV2", 92, b"\r\n\r\n\0\r\nQUIT\n")], ids=["v1", "v2"]
)
def test_probes_send_the_proxy_header(lab, protocol, port, signature):
    def answer(connection):
        with connection.makefile("rb") as stream:
            if stream.read(len(signature)) == signature:
                while stream.readline().strip():
                    pass
                connection.sendall(OK)

    serve_tcp("a", port, answer)
    balancer = lab.balancer(lab.ipv4, pools=[pool(protocol, lab.member("a", port), healthmonitor=monitor("HTTP"))])
    lab.await_health(balancer["pools"][0]["id"], a="ONLINE")


def test_tls_probes_send_the_proxy_header_before_the_handshake(lab, key_and_certificate):
    context = serving(key_and_certificate)

    def answer(connection):
        # A buffer would swallow the start of the handshake.
        with connection.makefile("rb", buffering=0) as stream:
            if stream.readline().startswith(b"PROXY TCP4 "):
                with context.wrap_socket(connection, server_side=True) as secure:
                    secure.recv(4096)
                    secure.sendall(OK)

    serve_tcp("a", 93, answer)
    pools = [pool("PROXY", lab.member("a", 93), healthmonitor=monitor(kind)) for kind in ("HTTPS", "TLS-HELLO")]
    for made in lab.balancer(lab.ipv4, pools=pools)["pools"]:
        lab.await_health(made["id"], a="ONLINE")


def test_tls_hello_passes_a_member_that_wants_a_certificate(lab, key_and_certificate, background):
    with inside("a"):
        background.start("member", "openssl s_server -quiet -www -accept 443 -tls1_2 -Verify 1 -cert", key_and_certificate)

    members = [lab.member("a", 443), lab.member("b", CLOSED_PORT)]
    balancer = lab.balancer(lab.ipv4, pools=[pool("HTTPS", *members, healthmonitor=monitor("TLS-HELLO"))])
    lab.await_health(balancer["pools"][0]["id"], a="ONLINE", b="ERROR")


def test_tcp_tries_another_member(lab):
    sh("b", "nft 'table inet silent { chain input { type filter hook input priority 0; tcp dport 98 drop; }; }'")
    living = lab.member("a")
    refusing = lab.member("b", CLOSED_PORT)
    silent = lab.member("b", 98)
    sticky = {"lb_algorithm": "SOURCE_IP", "session_persistence": {"type": "SOURCE_IP"}}
    address = lab.balancer(
        lab.ipv4,
        listener("TCP", 1, pool("TCP", refusing, living)),
        listener("TCP", 2, pool("TCP", refusing | {"weight": 200}, living, **sticky)),
        listener("TCP", 3, pool("TCP", silent, living)),
        listener("TCP", 4, pool("TCP", refusing)),
    )["vip_address"]

    for port in 1, 2, 3:
        assert [who("client", address, port) for _ in range(4)] == ["a"] * 4, port

    with pytest.raises(ConnectionRefusedError):
        connect("client", address, 4)


def test_tcp_tries_another_member_over_ipv6(lab):
    members = [lab.member("b", CLOSED_PORT, address=lab.ips["b"][1]), lab.member("a", address=lab.ips["a"][1])]
    address = lab.balancer(lab.ipv6, listener("TCP", 1, pool("TCP", *members)))["vip_address"]
    assert [who("client", address, 1) for _ in range(4)] == ["a"] * 4


def test_connections_outlast_changes(lab):
    timeouts = {"timeout_client_data": 600_000, "timeout_member_data": 600_000}
    balancer = lab.balancer(lab.ipv4, listener("TCP", 80, pool("TCP", lab.member("a")), connection_limit=0, **timeouts))

    held = []
    for weight in range(2, 10):
        held.append(connect("client", balancer["vip_address"], 80))
        # The proxy has accepted the held connection once it has served a later one.
        assert who("client", balancer["vip_address"], 80) == "a"
        lab.set_members(balancer, balancer["pools"][0]["id"], [lab.member("a", weight=weight)])

    # With the default timeouts it needs no proxy any more.
    lab.update(balancer, "listener", balancer["listeners"][0]["id"], **dict.fromkeys(timeouts))
    for connection in held:
        with connection:
            connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
            assert connection.makefile("rb").readline() == b"HTTP/1.0 200 OK\r\n"

    wait_for("the old proxies to end", lambda: processes_in(lab.namespace(balancer)), [])


def test_no_device_routes_to_the_loopback_address(lab):
    balancer = lab.balancer(lab.ipv4)
    space = lab.namespace(balancer)
    # As if the namespace had inherited the host's settings.
    settings = "/proc/sys/net/ipv4/conf/all/route_localnet /proc/sys/net/ipv4/conf/leg-*/route_localnet"
    sh(space, f"echo 1 | tee {settings}")

    lab.kill(balancer["host"])
    lab.start(balancer["host"])
    wait_for("route_localnet to be off", lambda: sh(space, f"cat {settings}").split(), ["0", "0"])


def test_one_request_takes_the_most_members(lab):
    def body(name_length):
        fields = {"subnet_id": lab.ipv4["id"], "name": "n" * name_length}
        members = [lab.member("a", port) | fields for port in range(1, 1001)]
        return {"loadbalancer": {"vip_subnet_id": lab.ipv4["id"], "listeners": [listener("TCP", 80, pool("TCP", *members))]}}

    path = f"{API}/loadbalancers"
    balancer = lab.active(lab.cloud.ok("POST", path, body(255))["loadbalancer"])
    assert len(lab.api("GET", f"pools/{balancer['pools'][0]['id']}")["pool"]["members"]) == 1000

    assert lab.cloud.ask("POST", path, body(1100))[0] == 413
    assert lab.cloud.ask("POST", path, body(1100), {"x-auth-token": "none"})[0] == 401


def test_a_host_that_is_cut_off_closes_and_opens_again(lab):
    balancer = lab.balancer(lab.ipv4, listener("TCP", 80, pool("TCP", lab.member("a"))))

    # A host that is alone never closes. This one knows of the second once it has applied the later change.
    lab.add_host(2)
    lab.start("h2")
    lab.guest("other", "h2", lab.ipv4)
    lab.update(balancer, "loadbalancer", balancer["id"], name="cut")

    sh("wire", "ip link set dev h1 nomaster")
    try:
        wait_for("the host to remove its balancer", lambda: lab.holders(balancer), [])
    finally:
        sh("wire", "ip link set dev h1 master wire")

    wait_for("an answer", lambda: who("client", balancer["vip_address"], 80, seconds=1), "a")
