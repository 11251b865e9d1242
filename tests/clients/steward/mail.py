"""See mail.sh."""

import logging
import socket
import ssl
from pathlib import Path

from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult
from stewards import T, checks, loligo, run, say, until

logging.getLogger("mail.log").setLevel(logging.CRITICAL)


class Server:
    """Refuses a short name in the greeting, as Postfix does with `reject_non_fqdn_helo_hostname`."""

    def __init__(self, scheme):
        self.greetings = []
        self.logins = []
        self.recipients = []

        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(f"{T}/own.pem", f"{T}/own.key")
        with socket.create_server(("127.0.0.1", 0)) as free:
            port = free.getsockname()[1]
        options = {"smtp": {"tls_context": tls}, "smtps": {"ssl_context": tls}, "smtp+plain": {}}[scheme]
        Controller(
            self, "127.0.0.1", port, ready_timeout=60, authenticator=self.log_in, auth_require_tls=False, **options
        ).start()
        self.url = f"{scheme}://127.0.0.1:{port}"

    def log_in(self, server, session, envelope, mechanism, login):
        self.logins.append(login.login)
        return AuthResult(success=True)

    async def handle_RCPT(self, server, session, envelope, address, options):
        self.greetings.append(session.host_name)
        if "." not in session.host_name:
            return "504 5.5.2 need fully-qualified hostname"
        if address.startswith("gone"):
            return "550 5.1.1 user unknown"
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, server, session, envelope):
        self.recipients.append(envelope.rcpt_tos)
        return "250 OK"


def set_target(url, *flags, to=("ops@example.org",)):
    loligo("notify", "add", "mail", "--smtp", url, *flags, *(f"--mail={address}" for address in to))


def notify_failures():
    return " ".join(checks().get("NOTIFY_FAILED", []))


for name in "own", "other":
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=127.0.0.1"
    run(*request.split(), "-keyout", f"{T}/{name}.key", "-out", f"{T}/{name}.pem")
Path(f"{T}/password").write_text("secret")
# Until the last part, only `notify test` sends.
loligo("notify", "damping", "--after", "1h")

say("the greeting has an address literal, the host's full name, or the URL's path")
plain = Server("smtp+plain")
set_target(plain.url)
loligo("notify", "test")
socket.sethostname("node.example.org")
loligo("notify", "test")
set_target(f"{plain.url}/relay.example.org")
loligo("notify", "test")
assert plain.greetings == ["[127.0.0.1]", "node.example.org", "relay.example.org"], plain.greetings

say("a self-signed certificate is trusted only when it is the listed one")
for scheme in "smtp", "smtps":
    server = Server(scheme)
    login = ["--user", "ops", "--password-file", f"{T}/password"]
    set_target(server.url, *login, "--ca-file", f"{T}/other.pem")
    assert "certificate" in loligo("notify", "test", code=1)
    assert not server.logins, "the password was sent to an unknown server"

    set_target(server.url, *login, "--ca-file", f"{T}/own.pem")
    loligo("notify", "test")
    assert server.logins == [b"ops"]
    assert server.recipients == [["ops@example.org"]]

say("an error names its cause once")
with socket.socket() as closed:
    closed.bind(("127.0.0.1", 0))
    set_target(f"smtp+plain://127.0.0.1:{closed.getsockname()[1]}")
    assert loligo("notify", "test", code=1).count("Connection refused") == 1

say("a server without STARTTLS gets nothing")
set_target(plain.url.replace("smtp+plain", "smtp"))
assert "STARTTLS" in loligo("notify", "test", code=1)

say("a recipient that is gone keeps the mail from no other")
plain.recipients.clear()
set_target(plain.url, to=["gone@example.org"])
assert "user unknown" in loligo("notify", "test", code=1)
assert not plain.recipients
set_target(plain.url, to=["gone@example.org", "ops@example.org"])
assert "sent, but not to gone@example.org" in loligo("notify", "test", code=1)
assert plain.recipients == [["ops@example.org"]]

loligo("notify", "damping", "--after", "1s")
loligo("ceph", "osd", "set", "noout")
until("the health names the recipient", lambda: "gone@example.org" in notify_failures())
assert len(plain.recipients) > 1
set_target(plain.url)
until("the warning ends with the recipient", lambda: not notify_failures())
