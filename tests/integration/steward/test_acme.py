"""Certificates by ACME, from Pebble: their issue and renewal, failures, and kills."""

import http.server
import json
import re
import shutil
import socket
import ssl
import threading
import time
from datetime import datetime
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from harness.built import LOLIGO
from harness.cloud import IMAGES, Login
from harness.cluster import loligo, loligo_refuses
from harness.pebble import EAB_KEY, EAB_KID, Pebble, await_new, served
from harness.process import attempt, free_port, run, succeeds
from harness.wait import wait_for, wait_until

SMALL = "--osds 1 --osd-size 256M --steward"
COMPUTE_2_74 = {"openstack-api-version": "compute 2.74"}


@pytest.fixture
def pebble(background):
    return Pebble(background)


def acme(cluster, *words):
    return loligo("acme --dir", cluster.dir, *words)


def set_http(cluster, pebble, *words):
    acme(cluster, "set", *pebble.flags(), "--http-listen", f"127.0.0.1:{pebble.http_port}", *words)


def renewal_fails(cluster, pattern):
    return loligo_refuses(1, pattern, "acme renew --dir", cluster.dir)


def states(cluster):
    return {one["service"]: one["state"] for one in json.loads(acme(cluster, "status", "--json"))}


def acme_checks(cluster):
    return {code: " ".join(lines) for code, lines in cluster.health_checks().items() if code.startswith("ACME")}


def cloud_setting(cluster, name):
    return json.loads((cluster.dir / "cloud.json").read_text())[name]


def start_s3(cluster, background):
    port = free_port()
    login = ["--conf", cluster.conf, "--name", "client.s3", "--keyring", cluster.dir / "s3/keyring"]
    gateway = background.start("s3", LOLIGO, "s3", "serve", "--tls", "--listen", f"127.0.0.1:{port}", *login)
    return gateway, port


def start_consoles(cluster):
    """Restarts the agent of `up` with consoles, and returns their port."""
    folder = cluster.dir
    port = free_port()
    (folder / "novnc").mkdir(exist_ok=True)
    (folder / "novnc/vnc_auto.html").write_text("page")

    cluster.kill("agent")
    loligo(
        f"agent --fake --screens 127.0.0.1:{port} --host {cloud_setting(cluster, 'host')}"
        f" --cloud http://{cloud_setting(cluster, 'listen')}/compute --dir {folder}/agent --novnc {folder}/novnc"
        f" --ceph-conf {folder}/cloud/ceph.conf --pid-file {folder}/run/agent.pid --log-file {folder}/log/agent.log"
    )
    cluster.killed.remove("agent")
    return port


def boot(admin):
    image = admin.ok("POST", IMAGES, {"name": "blank", "disk_format": "raw", "container_format": "bare"})["id"]
    admin.ok("PUT", f"{IMAGES}/{image}/file", bytes(4096))

    new = {"name": "one", "flavorRef": "1", "imageRef": image, "networks": "none"}
    server = admin.ok("POST", admin.paths["server"], {"server": new}, COMPUTE_2_74)["server"]["id"]
    return admin.until("server", server, "ACTIVE")["id"]


def console_url(admin, server):
    request = {"remote_console": {"protocol": "vnc", "type": "novnc"}}
    return admin.ok("POST", f"{admin.paths['server']}/{server}/remote-consoles", request, COMPUTE_2_74)["remote_console"]["url"]


def test_the_cloud_s3_and_consoles_get_certificates_and_keep_them_through_failures(own_cluster, pebble, background):
    cluster = own_cluster()
    cluster.up(SMALL, "--cloud", "--fake-hypervisor", "--tls", "--s3")
    gateway, s3_port = start_s3(cluster, background)
    cloud_port = int(cloud_setting(cluster, "listen").split(":")[1])
    host = cloud_setting(cluster, "host")
    console_name = f"{host.lower()}.example.org"
    root = pebble.root_file

    # The issue, at a CA that wants a binding.
    pebble.start(externalAccountBindingRequired=True)
    Path("eab").write_text(f"\ufeff{EAB_KEY}\r\n")
    names = "--cloud cloud.example.org --cloud API.example.org --s3 s3.example.org"
    names += f" --console-domain example.org --console-host {host}"
    set_http(cluster, pebble, *names.split(), "--contact", "ops@example.org", "--eab-kid", EAB_KID, "--eab-key-file", "eab")
    cloud = await_new(root, cloud_port, "api.example.org")
    s3 = await_new(root, s3_port, "s3.example.org")
    wait_until("the consoles' certificate", lambda: f"for console.{host}" in loligo("tls status --dir", cluster.dir))
    assert served(root, cloud_port, "s3.example.org") is None

    # Clients of the cloud's own CA go on, and a browser needs no CA for consoles.
    console_port = start_consoles(cluster)
    admin = Login.administrator(cluster.dir)
    server = boot(admin)
    wait_for("the consoles' name", lambda: urlsplit(console_url(admin, server)).hostname, console_name)
    assert run("curl -sS --connect-to ::127.0.0.1: --cacert", root, console_url(admin, server)) == "page"
    console = served(root, console_port, console_name)
    assert acme_checks(cluster) == {}

    # A renewal, without a restart.
    acme(cluster, "renew")
    cloud = await_new(root, cloud_port, "cloud.example.org", cloud)
    s3 = await_new(root, s3_port, "s3.example.org", s3)
    await_new(root, console_port, console_name, console)
    assert gateway.poll() is None
    wait_until("a closed port", lambda: not succeeds("curl -s", f"127.0.0.1:{pebble.http_port}"))

    # A name that leads elsewhere.
    pebble.lead_name("api.example.org", "127.0.0.2")
    loligo_refuses(1, "cloud: api.example.org: the CA says.*127.0.0.2.*refused", "acme renew cloud --dir", cluster.dir)
    wait_until("the cause in the health", lambda: "api.example.org: the CA says" in acme_checks(cluster).get("ACME_FAILED", ""))
    assert served(root, cloud_port, "cloud.example.org") == cloud

    # A restart loses neither the certificates nor the pause after that failure.
    orders = pebble.orders()
    gateway.kill()
    cluster.kill(*cluster.daemons())
    cluster.up()
    _, s3_port = start_s3(cluster, background)
    assert await_new(root, cloud_port, "cloud.example.org") == cloud
    assert await_new(root, s3_port, "s3.example.org") == s3
    acme(cluster, "renew", f"console.{host}")
    assert pebble.orders() == orders + 1
    assert states(cluster) == {"cloud": "failed", "s3": "valid", f"console.{host}": "valid"}

    pebble.lead_name("api.example.org", "127.0.0.1")
    acme(cluster, "renew", "cloud")
    await_new(root, cloud_port, "cloud.example.org", cloud)
    wait_for("the end of the warning", lambda: acme_checks(cluster), {})

    for_the_web_page = cluster.ceph("config-key dump steward/")
    assert "PRIVATE KEY" not in for_the_web_page
    assert attempt("grep -rlE", f"PRIVATE KEY|{EAB_KEY}", cluster.dir / "cloud", cluster.dir / "log").stdout == b""

    acme(cluster, "remove")
    wait_for("the cloud's own certificate", lambda: served(root, cloud_port, "cloud.example.org"), None)
    wait_for("the gateway's own certificate", lambda: served(root, s3_port, "s3.example.org"), None)
    wait_until("the end of the keys", lambda: "PRIVATE KEY" not in cluster.ceph("config-key dump"))


@pytest.mark.long
def test_each_steward_answers_and_the_next_leader_renews_in_time(own_cluster, pebble, background):
    cluster = own_cluster()
    cluster.up(SMALL, "--mons", 3)
    cluster.kill("steward")

    def start_steward(name, port):
        flags = f"--id {name} --dir {name} --interval 1s --acme-listen 127.0.0.1:{port} --dashboard-certificate {name}.pem"
        return background.start(name, LOLIGO, "steward", "run", "--conf", cluster.conf, *flags.split())

    # The name leads only to the steward that does not lead.
    leader = start_steward("a", free_port())
    wait_until("a leader", lambda: "the steward a leads" in background.log("a"))
    start_steward("b", pebble.http_port)
    port = free_port()
    flags = f"--dir page --listen 127.0.0.1:{port} --acme-certificate b.pem"
    background.start("page", LOLIGO, "dashboard", "--conf", cluster.conf, *flags.split())

    pebble.start(certificateValidityPeriod=24)
    acme(cluster, "set", *pebble.flags(), "--dashboard", "storage.example.org")
    first = await_new(pebble.root_file, port, "storage.example.org")
    assert Path("b.pem").stat().st_mode & 0o777 == 0o640

    leader.kill()
    await_new(pebble.root_file, port, "storage.example.org", first)
    wait_until("an order of the new leader", lambda: "dashboard has a new certificate" in background.log("b"))

    pebble.stop()
    wait_until("the warning of the end", lambda: "dashboard has a certificate" in acme_checks(cluster).get("ACME_EXPIRING", ""))
    wait_until("its cause", lambda: f"cannot reach {pebble.address}" in acme_checks(cluster).get("ACME_FAILED", ""))
    wait_for("an error", lambda: cluster.query("health")["checks"]["ACME_EXPIRING"]["severity"], "HEALTH_ERR")


def write_hook(cluster, text):
    hook = cluster.dir / "steward/dns-hook"
    hook.write_text(f"#!/bin/sh\necho $1 $2 >> {Path.cwd()}/calls\n{text}\n")
    hook.chmod(0o700)


def test_a_hook_proves_a_wildcard_and_its_records_are_removed(own_cluster, pebble, background):
    cluster = own_cluster()
    cluster.up(SMALL, "--s3")
    _, port = start_s3(cluster, background)
    publish = f"""[ $1 = present ] && verb=set || verb=clear
    curl -sSf -d '{{"host": "'$2'", "value": "'$3'"}}' {pebble.dns_control}/$verb-txt"""

    names = ["--s3", "s3.example.org", "--s3", "*.s3.example.org", "--dns"]

    def set_dns(delay, *more):
        acme(cluster, "set", *pebble.flags(), *names, "--dns-delay", delay, *more)

    def calls():
        return Path("calls").read_text().splitlines()

    pebble.start()
    set_dns("1s")
    renewal_fails(cluster, "cannot run .*/steward/dns-hook")
    write_hook(cluster, "echo the zone is locked >&2; exit 3")
    renewal_fails(cluster, "present _acme-challenge.s3.example.org.*exit status: 3.*the zone is locked")
    write_hook(cluster, "true")
    renewal_fails(cluster, "s3.example.org: the CA says.*TXT")

    # The next steward cleans up after one that is killed in an order.
    wait_for("the end of the clean-up", lambda: cluster.query("config-key dump acme/challenges"), {})
    Path("calls").write_text("")
    write_hook(cluster, publish)
    set_dns("1h")
    present = ["present _acme-challenge.s3.example.org."] * 2
    wait_for("both records", calls, present)
    cluster.kill("steward")
    cluster.up("--steward")
    wait_for("their removal", calls, present + ["cleanup _acme-challenge.s3.example.org."] * 2)
    wait_until("the cause", lambda: "has ended during the order" in acme(cluster, "status"))

    set_dns("1s")
    first = await_new(pebble.root_file, port, "bucket.s3.example.org")

    staging = ["--directory", f"https://{pebble.address}/staging", "--agree-tos"]
    loligo_refuses(1, "no browser trusts", "acme set --dir", cluster.dir, *staging, *names)

    # A revocation. Its order also tells the CA of a new contact.
    set_dns("1s", "--contact", "new@example.org")
    acme(cluster, "revoke", "s3")
    assert pebble.status(first) == "Revoked"
    first = await_new(pebble.root_file, port, "s3.example.org", first)
    assert pebble.status(first) == "Valid"
    assert "POST /my-account/" in background.log("pebble")

    # A CA that has lost its accounts.
    pebble.stop()
    old_root = shutil.copy(pebble.root_file, "old-root.pem")
    renewal_fails(cluster, "cannot reach")
    assert served(old_root, port, "s3.example.org") == first
    pebble.start()
    acme(cluster, "renew")
    await_new(pebble.root_file, port, "s3.example.org")


@pytest.mark.long
def test_each_slip_of_the_operator_is_named(own_cluster, pebble):
    cluster = own_cluster()
    cluster.up(SMALL)
    pebble.start(externalAccountBindingRequired=True)
    names = ["--dashboard", "storage.example.org", "--cloud", "cloud.example.org"]
    Path("eab").write_text(EAB_KEY)
    binding = ["--eab-kid", EAB_KID, "--eab-key-file", "eab"]
    loligo_refuses(1, "ACME is not set up", "acme status --dir", cluster.dir)

    acme(cluster, "set", "--directory", pebble.directory, "--agree-tos", *names)
    renewal_fails(cluster, "cannot reach .*certificate")

    acme(cluster, "set", "--directory", f"https://{pebble.address}/directory", *pebble.flags()[2:], *names)
    renewal_fails(cluster, "/directory answers 404")

    set_http(cluster, pebble, *names)
    renewal_fails(cluster, "cannot register an account: the CA says.*externalAccountRequired")

    # Another program has the port.
    with socket.create_server(("127.0.0.1", 0)) as other:
        acme(cluster, "set", *pebble.flags(), "--http-listen", f"127.0.0.1:{other.getsockname()[1]}", *binding, *names)
        renewal_fails(cluster, "the steward up cannot listen at .*in use")

    # The certificates come, and nothing serves them.
    set_http(cluster, pebble, *binding, *names)
    unserved = "cloud is not updated.*no link to a cloud with TLS.*dashboard is not updated.*--dashboard-certificate"
    wait_until("both causes", lambda: re.search(unserved, acme_checks(cluster).get("ACME_FAILED", "")))
    assert states(cluster) == {"cloud": "failed", "dashboard": "failed"}


class RateLimited(http.server.BaseHTTPRequestHandler):
    """A CA that shows its directory, and refuses all else for three hours."""

    def reply(self, status, body):
        data = json.dumps(body).encode() if body else b""
        self.send_response(status)
        self.send_header("Content-Length", str(len(data)))
        self.send_header("Retry-After", "10800")
        self.send_header("Replay-Nonce", "nonce")
        self.end_headers()
        self.wfile.write(data)

    def do_GET(self):
        url = f"https://127.0.0.1:{self.server.server_port}/any"
        self.reply(200, {"newNonce": url, "newAccount": url, "newOrder": url})

    def do_HEAD(self):
        self.reply(200, None)

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.reply(429, {"type": "urn:ietf:params:acme:error:rateLimited", "detail": "too many"})


@pytest.mark.long
def test_the_next_order_waits_as_long_as_the_ca_asks(own_cluster, pebble):
    cluster = own_cluster()
    cluster.up(SMALL)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pebble.ca_file, pebble.key_file)

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), RateLimited) as ca:
        ca.socket = context.wrap_socket(ca.socket, server_side=True)
        threading.Thread(target=ca.serve_forever, daemon=True).start()
        began = time.time()
        acme(cluster, "set", "--directory", f"https://127.0.0.1:{ca.server_port}/", *pebble.flags()[2:], "--s3", "s3.example.org")
        renewal_fails(cluster, "too many.*rateLimited")
        ca.shutdown()

    [status] = json.loads(acme(cluster, "status", "--json"))
    assert datetime.fromisoformat(status["next_order"]).timestamp() >= int(began) + 10800
