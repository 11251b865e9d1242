"""A user of single sign-on is imported from a mock of Keystone, and logs in through a mock of a provider."""

import json
import signal
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from harness.mock_site import IMPORT, Site, Target

PROVIDERS = "/identity/v3/OS-FEDERATION/identity_providers"
FEDERATED = [{"idp_id": "staff", "protocols": [{"protocol_id": "openid", "unique_id": "sue%40example.org"}]}]
OPENID = """[openid]
name = staff
issuer = {issuer}
client_id = cloud
client_secret = s
link_claim = email"""


class FederatedSite(Site):
    """As Keystone does, it leaves `federated` out of its list of users."""

    def __init__(self):
        super().__init__(0)
        self.sue = self.add("users", "sue", domain_id="default")

    def page(self, path, query):
        if path == PROVIDERS:
            return {"identity_providers": [{"id": "staff"}]}
        if path == f"/identity/v3/users/{self.sue}":
            return {"user": {"id": self.sue, "federated": FEDERATED}}
        return super().page(path, query)


class Provider(BaseHTTPRequestHandler):
    """It confirms only the access token `good`."""

    def answer(self, body):
        data = json.dumps(body).encode()
        self.send_response(200)
        self.send_header("content-length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)

    def do_GET(self):
        issuer = f"http://127.0.0.1:{self.server.server_port}"
        if self.path == "/user":
            self.answer({"sub": "7", "preferred_username": "sue", "email": "sue@example.org"})
        else:
            self.answer({"issuer": issuer, "introspection_endpoint": f"{issuer}/token", "userinfo_endpoint": f"{issuer}/user"})

    def do_POST(self):
        form = self.rfile.read(int(self.headers["content-length"]))
        self.answer({"active": form.startswith(b"token=good&"), "client_id": "cloud"})


@pytest.fixture
def issuer():
    with ThreadingHTTPServer(("127.0.0.1", 0), Provider) as server:
        threading.Thread(target=server.serve_forever).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def log_in(target, token):
    return target.admin().ask("POST", f"{PROVIDERS}/staff/protocols/openid/auth", headers={"authorization": f"Bearer {token}"})


def test_an_imported_user_is_linked_by_a_claim(own_cluster, tmp_path, issuer):
    site = FederatedSite()
    site.serve(tmp_path)
    Path("hashes").write_text("somebody-else\t$2b$\n")
    cluster = own_cluster()
    target = Target.create(cluster, site)
    assert "link_claim" in target.run(IMPORT, code=1)

    cluster.kill("cloud", by=signal.SIGTERM)
    cluster.configure_cloud(OPENID.format(issuer=issuer))
    cluster.up()

    status, answer = log_in(target, "good")
    assert status == 201
    assert answer["token"]["user"]["id"] == site.sue

    assert log_in(target, "for-another-audience")[0] == 401
    assert "Audience mapper" in cluster.log("cloud")
