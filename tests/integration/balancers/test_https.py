"""Real TLS through a load balancer: names, renewal under load, TLS to members, and where the keys are."""

import contextlib
import os
import ssl
import subprocess
from pathlib import Path

import pytest
from cryptography.hazmat.primitives.asymmetric import ed25519, rsa

from harness import dashboard, process
from harness.balancer_lab import API, BalancerLab, Server, connect, fetch, listener, monitor, pool, process_status
from harness.balancer_tls import DAY, NOW, SECRETS, Certificate, Client, Load, serve, serving, store, store_container, trusting
from harness.network_lab import inside
from harness.wait import wait_for

ROOT = Certificate("root")
INTERMEDIATE = Certificate("intermediate", ROOT, is_ca=True)
WWW = Certificate("www.example.com", INTERMEDIATE, rsa.generate_private_key(65537, 2048))
SHOP = Certificate("shop.example.com", INTERMEDIATE)
BLOG = Certificate("blog.example.com", INTERMEDIATE)
TRUSTING = trusting(ROOT)


class HttpsLab(BalancerLab):
    """Two hosts, with the members `a` and `b`, and `client`."""

    def __init__(self, folder):
        super().__init__(folder)
        for number in 1, 2:
            self.add_host(number)
            self.start(f"h{number}")

        self.ipv4 = self.subnet("10.0.0.0/24")
        self.ipv6 = self.subnet("fd00::/64", self.ipv4["network_id"])
        groups = [self.open_group()]
        self.a = self.guest("a", "h1", self.ipv4, self.ipv6, security_groups=groups)
        self.b = self.guest("b", "h2", self.ipv4, self.ipv6, security_groups=groups)
        self.guest("client", "h1", self.ipv4)
        Server("a")


class Site:
    """A balancer with one listener, in front of `a`."""

    def __init__(self, lab, protocol="TERMINATED_HTTPS", **fields):
        web = pool("HTTP", {"address": lab.a["ips"][0], "protocol_port": 80})
        self.lab = lab
        self.balancer = lab.balancer(lab.ipv4, listener(protocol, 443, web, **fields))
        self.address = self.balancer["vip_address"]
        self.listener = self.balancer["listeners"][0]["id"]

    def change(self, **fields):
        self.lab.update(self.balancer, "listener", self.listener, **fields)

    def client(self, name="www.example.com", using=TRUSTING):
        return contextlib.closing(Client("client", self.address, 443, name, using))

    def served(self, name="www.example.com", using=TRUSTING):
        """The serial of the certificate with which a request succeeds."""
        with self.client(name, using) as client, contextlib.suppress(OSError):
            response, _ = client.get()
            return client.serial if response.status == 200 else None


@pytest.fixture(scope="module")
def lab(module_wire):
    return HttpsLab(module_wire)


@pytest.fixture(scope="module")
def three_names(lab):
    """PKCS#12 as OpenSSL 3 and 1.1 write it, and a container of files that Windows has saved."""
    parts = {"certificate": BLOG.pem, "private_key": BLOG.key_pem, "intermediates": ROOT.pem + INTERMEDIATE.pem}
    container = store_container(lab, **{name: b"\xef\xbb\xbf" + pem.replace(b"\n", b" \r\n") for name, pem in parts.items()})
    others = [store(lab, SHOP.pkcs12("-legacy")), container]
    return {"default_tls_container_ref": store(lab, WWW.pkcs12()), "sni_container_refs": others}


@pytest.fixture
def site(lab, three_names):
    return Site(lab, **three_names)


def memory_files_with(certificate):
    """The files in memory that have its key, of all processes."""
    found = []
    for path in Path("/proc").glob("[0-9]*/fd/*"):
        with contextlib.suppress(OSError):
            if os.readlink(path).startswith("/memfd:") and certificate.is_in(path.read_bytes()):
                found.append(path)

    return found


def assert_on_no_disk(lab, *certificates):
    """No file of the cloud or of an agent has their keys."""
    written = {}
    for path in lab.folder.rglob("*"):
        with contextlib.suppress(FileNotFoundError):
            if path.is_file():
                written[path] = path.read_bytes()

    assert any("audit" in path.name for path in written)
    for certificate in certificates:
        assert [path for path, content in written.items() if certificate.is_in(content)] == []


def test_each_name_is_served_with_its_certificate(lab, three_names):
    headers = {"insert_headers": {"X-Forwarded-Proto": "true"}, "hsts_max_age": 600, "hsts_include_subdomains": True}
    site = Site(lab, **three_names, **headers)
    assert [site.served(f"{name}.example.com") for name in ("www", "shop", "blog")] == [WWW.serial, SHOP.serial, BLOG.serial]

    with site.client() as client:
        response, body = client.get()
    assert response.headers["strict-transport-security"] == "max-age=600; includeSubDomains"
    assert "x-forwarded-proto: https" in body


def test_the_api_and_the_web_page_show_the_certificates(lab, site):
    shown = lab.api("GET", f"listeners/{site.listener}")["listener"]["tls_certificates"]
    assert [certificate["names"] for certificate in shown] == [["www.example.com"], ["shop.example.com"], ["blog.example.com"]]

    browser = dashboard.Client(lab.cloud.address, "admin", lab.cloud.openrc["OS_PASSWORD"])
    _, page = browser.ask(f"/dashboard/balancers/{site.balancer['id']}")
    for text in "TERMINATED_HTTPS 443", "shop.example.com", f"{NOW + 90 * DAY:%Y-%m-%dT%H:%M:%S}":
        assert text in page


def test_an_unfit_certificate_is_refused_and_the_listener_stays_as_it_is(lab, site):
    with WWW.file() as path:
        sha1 = process.run_bytes("openssl req -x509 -sha1 -subj /CN=old -key", path)
    weak_ca = Certificate("weak", ROOT, rsa.generate_private_key(65537, 1024), is_ca=True)
    unfit = {
        "has a password": store(lab, SHOP.pkcs12("-passout", "pass:word")),
        "iterations": store(lab, SHOP.pkcs12("-nomac", "-certpbe", "NONE", "-iter", "400001")),
        "no PKCS#12": store(lab, SHOP.pem),
        "0 keys": store(lab, SHOP.pkcs12("-nokeys")),
        "valid only from": store(lab, Certificate("early.example.com", ROOT, age=-30).pkcs12()),
        "expired on": store(lab, Certificate("late.example.com", ROOT, days=-1).pkcs12()),
        "neither RSA": store(lab, Certificate("ed.example.com", ROOT, ed25519.Ed25519PrivateKey.generate()).pkcs12()),
        "weaker than RSA": store(lab, Certificate("weak.example.com", weak_ca).pkcs12()),
        "weaker than SHA-256": store_container(lab, certificate=sha1, private_key=WWW.key_pem),
        "does not belong": store_container(lab, certificate=SHOP.pem, private_key=BLOG.key_pem),
    }

    for cause, reference in unfit.items():
        change = {"listener": {"default_tls_container_ref": reference}}
        status, fault = lab.cloud.ask("PUT", f"{API}/listeners/{site.listener}", change)
        assert status == 400, cause
        assert cause in fault["faultstring"]

    assert site.served() == WWW.serial


def test_a_listener_chooses_versions_ciphers_and_alpn(site):
    old = trusting(ROOT)
    old.maximum_version = ssl.TLSVersion.TLSv1_2
    modern = trusting(ROOT)
    modern.set_alpn_protocols(["h2", "http/1.1"])

    def negotiated(using):
        with site.client(using=using) as client:
            client.connect()
            return client.sock.version(), client.sock.cipher()[0], client.sock.selected_alpn_protocol()

    assert negotiated(modern) == ("TLSv1.3", "TLS_AES_256_GCM_SHA384", "h2")

    site.change(tls_ciphers="TLS_AES_128_GCM_SHA256:ECDHE-RSA-AES256-SHA384", alpn_protocols=["http/1.1"])
    assert negotiated(modern) == ("TLSv1.3", "TLS_AES_128_GCM_SHA256", "http/1.1")
    assert negotiated(old) == ("TLSv1.2", "ECDHE-RSA-AES256-SHA384", None)

    site.change(tls_versions=["TLSv1.3"])
    assert site.served(using=old) is None

    site.change(tls_versions=None, tls_ciphers=None, alpn_protocols=None)
    assert site.served(using=old) == WWW.serial


def test_a_listener_admits_only_clients_with_a_valid_certificate(lab, site):
    staff = Certificate("staff")
    revoked = Certificate("revoked", staff)
    site.change(
        client_authentication="MANDATORY",
        client_ca_tls_container_ref=store(lab, staff.pem),
        client_crl_container_ref=store(lab, staff.revoke(revoked)),
        insert_headers={"X-SSL-Client-CN": "true"},
    )
    assert [site.served(using=trusting(ROOT, own)) for own in (None, revoked, SHOP)] == [None] * 3

    with site.client(using=trusting(ROOT, Certificate("alice", staff))) as client:
        _, body = client.get()
    # Whether the value is in quotes depends on HAProxy's release.
    assert "x-ssl-client-cn: alice" in body.replace('"', "")

    site.change(client_authentication="NONE", client_ca_tls_container_ref=None, client_crl_container_ref=None)
    assert site.served() == WWW.serial


def test_a_certificate_is_replaced_under_load(lab, site):
    with Load("client", site.address, 443, "www.example.com", TRUSTING) as load:
        load.await_serving(WWW)
        for _ in range(5):
            renewed = Certificate("www.example.com", INTERMEDIATE)
            site.change(default_tls_container_ref=store(lab, renewed.pkcs12()))
            load.await_serving(renewed)

    # The old proxies end with their connections.
    wait_for("the first key to leave the memory", lambda: memory_files_with(WWW), [])
    assert_on_no_disk(lab, WWW, renewed, BLOG)


def test_the_balancer_and_its_members_verify_each_other(lab, site):
    staff = Certificate("staff")
    own = Certificate("balancer", staff)
    members_ca = Certificate("members")
    of_member = {name: Certificate(f"{name}.test", members_ca) for name in "ab"}
    for name, certificate in of_member.items():
        with certificate.file() as path:
            serve(name, 443, name, serving(path, staff.pem))

    def answering(port):
        return {fetch("client", site.address, port, "/", "Host: site").partition("\r\n\r\n")[2] for _ in range(4)}

    # The members want a certificate that the pool lacks.
    fields = pool(
        "HTTP",
        {"name": "a", "address": lab.a["ips"][0], "protocol_port": 443},
        {"name": "b", "address": lab.b["ips"][1], "protocol_port": 443, "subnet_id": lab.ipv6["id"]},
        tls_enabled=True,
        ca_tls_container_ref=store(lab, members_ca.pem),
        healthmonitor=monitor("HTTP", max_retries_down=1),
    )
    secure = lab.create("pool", loadbalancer_id=site.balancer["id"], **fields)["id"]
    lab.await_health(secure, a="ERROR", b="ERROR")

    lab.update(site.balancer, "pool", secure, tls_container_ref=store(lab, own.pkcs12()))
    for protocol, port in ("HTTP", 80), ("TCP", 81):
        lab.create("listener", loadbalancer_id=site.balancer["id"], protocol=protocol, protocol_port=port, default_pool_id=secure)
    lab.settle(site.balancer)
    lab.await_health(secure, a="ONLINE", b="ONLINE")
    assert answering(80) == {"a", "b"}
    assert answering(81) == {"a", "b"}

    lab.update(site.balancer, "pool", secure, crl_container_ref=store(lab, members_ca.revoke(of_member["b"])))
    lab.await_health(secure, a="ONLINE", b="ERROR")
    assert answering(80) == {"a"}
    assert_on_no_disk(lab, own)


def test_a_key_outlives_its_secret_through_a_failover_and_the_death_of_agent_and_proxy(lab, site):
    certificate = Certificate("www.example.com", INTERMEDIATE)
    reference = store(lab, certificate.pkcs12())
    site.change(default_tls_container_ref=reference)
    lab.cloud.ok("DELETE", f"{SECRETS}/{reference.rpartition('/')[2]}")

    [before] = lab.holders(site.balancer)
    lab.api("PUT", f"loadbalancers/{site.balancer['id']}/failover")
    lab.active(site.balancer)
    [host] = lab.holders(site.balancer)
    assert host != before
    wait_for("the certificate to serve", site.served, certificate.serial)

    lab.kill(host)
    process.kill(*lab.proxies(site.balancer))
    lab.start(host)
    wait_for("the certificate to serve", site.served, certificate.serial)
    assert_on_no_disk(lab, certificate, BLOG)


def test_no_proxy_can_read_the_keys_of_another(lab, site):
    def opens(reader, path):
        """What a process reads that has the user, the groups and the namespace of a site's proxy."""
        status = process_status(lab.proxies(reader.balancer)[0])
        assert int(status["CapEff"][0], 16) == 0
        assert status["Groups"] == []

        [user] = set(map(int, status["Uid"]))
        [group] = set(map(int, status["Gid"]))
        command = ["sh", "-c", 'exec 3<"$0" && echo opened && cat <&3', path]
        with inside(lab.namespace(reader.balancer)):
            return subprocess.run(command, user=user, group=group, extra_groups=[], cwd="/", capture_output=True).stdout

    foreign = Certificate("foreign.example.com", INTERMEDIATE)
    other = Site(lab, default_tls_container_ref=store(lab, foreign.pkcs12()))
    plain = Site(lab, "HTTP")
    [key_file] = memory_files_with(foreign)
    [owner] = lab.proxies(other.balancer)
    assert key_file.is_relative_to(f"/proc/{owner}")
    assert key_file.stat().st_mode & 0o777 == 0o600

    # The test's own way works.
    assert foreign.is_in(opens(other, key_file))
    assert opens(other, f"/proc/{owner}/mem")

    for reader in site, plain:
        for path in key_file, f"/proc/{owner}/mem", f"/proc/{owner}/environ":
            assert opens(reader, path) == b""

    _, hard_limit, *_ = Path(f"/proc/{owner}/limits").read_text().partition("Max core file size")[2].split()
    assert int(hard_limit) <= 1, "it could be made to dump its memory"


def test_keys_go_with_their_listener(lab):
    certificate = Certificate("www.example.com", INTERMEDIATE)
    site = Site(lab, default_tls_container_ref=store(lab, certificate.pkcs12()))
    assert memory_files_with(certificate)

    lab.api("DELETE", f"listeners/{site.listener}")
    lab.active(site.balancer)
    wait_for("its key to leave the memory", lambda: memory_files_with(certificate), [])
    with pytest.raises(ConnectionRefusedError):
        connect("client", site.address, 443)

    assert_on_no_disk(lab, certificate)
