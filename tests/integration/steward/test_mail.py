"""Mail through a strict server: the greeting, a recipient that is gone, and a self-signed certificate."""

import socket
import ssl
from pathlib import Path

import pytest
from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult

from harness.built import LOLIGO
from harness.cluster import loligo, loligo_refuses
from harness.process import free_port, run
from harness.wait import LIMIT_SECONDS, wait_for, wait_until

OPS = "ops@example.org"
GONE = "gone@example.org"


def make_certificate(name):
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=127.0.0.1"
    run(request, "-keyout", f"{name}.key", "-out", f"{name}.pem")


class Server:
    """Refuses a short name in the greeting, as Postfix does with `reject_non_fqdn_helo_hostname`."""

    def __init__(self, scheme):
        self.greetings = []
        self.logins = []
        self.recipients = []

        make_certificate("own")
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain("own.pem", "own.key")
        options = {"smtp": {"tls_context": tls}, "smtps": {"ssl_context": tls}, "smtp+plain": {}}[scheme]

        port = free_port()
        self.url = f"{scheme}://127.0.0.1:{port}"
        self.controller = Controller(
            self, "127.0.0.1", port, ready_timeout=LIMIT_SECONDS, authenticator=self.log_in, auth_require_tls=False, **options
        )

    def log_in(self, server, session, envelope, mechanism, login):
        self.logins.append(login.login)
        return AuthResult(success=True)

    async def handle_RCPT(self, server, session, envelope, address, options):
        self.greetings.append(session.host_name)
        if "." not in session.host_name:
            return "504 5.5.2 need fully-qualified hostname"
        if address == GONE:
            return "550 5.1.1 user unknown"
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, server, session, envelope):
        self.recipients.append(envelope.rcpt_tos)
        return "250 OK"


def set_target(url, *flags, to=(OPS,)):
    loligo("notify add mail --smtp", url, *flags, *(f"--mail={address}" for address in to))


def on_host(name, *words):
    """Runs our program under a host name of its own."""
    run("unshare --uts sh -ec", 'hostname "$0"; exec "$@"', name, LOLIGO, *words)


@pytest.fixture(autouse=True)
def cluster(own_cluster):
    """It has no steward, so only `notify test` sends."""
    cluster = own_cluster()
    cluster.up("--no-osds")
    return cluster


@pytest.fixture
def server(request):
    server = Server(getattr(request, "param", "smtp+plain"))
    server.controller.start()
    yield server
    server.controller.stop()


def test_the_greeting_has_an_address_literal_the_hosts_full_name_or_the_urls_path(server):
    set_target(server.url)
    on_host("short", "notify", "test")
    on_host("node.example.org", "notify", "test")
    set_target(f"{server.url}/relay.example.org")
    on_host("node.example.org", "notify", "test")

    assert server.greetings == ["[127.0.0.1]", "node.example.org", "relay.example.org"]


@pytest.mark.parametrize("server", ["smtp", "smtps"], indirect=True)
def test_a_self_signed_certificate_is_trusted_only_when_it_is_the_listed_one(server):
    make_certificate("other")
    Path("password").write_text("secret")
    login = ["--user", "ops", "--password-file", "password"]

    set_target(server.url, *login, "--ca-file", "other.pem")
    loligo_refuses(1, "certificate", "notify test")
    assert server.logins == []

    set_target(server.url, *login, "--ca-file", "own.pem")
    loligo("notify test")
    assert server.logins == [b"ops"]
    assert server.recipients == [[OPS]]


def test_an_error_names_its_cause_once():
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        set_target(f"smtp+plain://127.0.0.1:{closed.getsockname()[1]}")
        assert loligo_refuses(1, "Connection refused", "notify test").count("Connection refused") == 1


def test_a_server_without_starttls_gets_nothing(server):
    set_target(server.url.replace("smtp+plain", "smtp"))
    loligo_refuses(1, "STARTTLS", "notify test")
    assert server.recipients == []


def test_a_recipient_that_is_gone_keeps_the_mail_from_no_other(server):
    set_target(server.url, to=[GONE])
    loligo_refuses(1, "user unknown", "notify test")
    assert server.recipients == []

    set_target(server.url, to=[GONE, OPS])
    loligo_refuses(1, f"sent, but not to {GONE}", "notify test")
    assert server.recipients == [[OPS]]


def test_the_health_names_a_recipient_that_is_gone(cluster, server):
    def failures():
        return " ".join(cluster.health_checks().get("NOTIFY_FAILED", []))

    set_target(server.url, to=[GONE, OPS])
    loligo("notify damping --after 1s")
    cluster.up("--steward")
    cluster.ceph("osd set noout")
    wait_until("the recipient in the health", lambda: GONE in failures())
    assert [OPS] in server.recipients

    set_target(server.url)
    wait_for("the end of the warning", failures, "")
