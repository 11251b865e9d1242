"""TLS: a plain cloud switches while its agents run or are down; the operator's certificates; a new cloud with TLS."""

import codecs
import hashlib
import json
import os
import re
import shutil
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from harness.cloud import IMAGES, Login
from harness.cluster import loligo, loligo_refuses
from harness.process import attempt, run, run_bytes
from harness.wait import wait_until

SMALL_CLOUD = "--osds 1 --osd-size 256M --cloud --fake-hypervisor"
EC_KEY = "-newkey ec -pkeyopt ec_paramgen_curve:P-256"
COMPUTE_2_74 = {"openstack-api-version": "compute 2.74"}


@pytest.fixture(scope="module")
def switched(module_cluster):
    """A cloud that was plain. At the switch, the agent with consoles ran, and that of the second host was down."""
    cluster = module_cluster
    cluster.up(SMALL_CLOUD, "--hosts", 2)
    (cluster.dir / "novnc").mkdir()
    (cluster.dir / "novnc/vnc_auto.html").write_text("page")
    restart_agent(cluster)
    cluster.kill("agent.2")

    tls(cluster, "enable")
    return cluster


@pytest.fixture
def operator_ca():
    """Makes root.pem, and signs three certificates for *.example.org: NAME.pem with NAME.key."""
    run(f"openssl req -x509 -nodes -subj /CN=root {EC_KEY} -keyout root.key -out root.pem -addext keyUsage=critical,keyCertSign")
    Path("names").write_text("subjectAltName=DNS:*.example.org")
    [faketime] = Path("/usr/lib").glob("*/faketime/libfaketime.so.1")
    long_ago = {"LD_PRELOAD": faketime, "FAKETIME": "-31d"}

    for name, key, clock in [("first", "-newkey rsa:2048", {}), ("second", EC_KEY, {}), ("expired", EC_KEY, long_ago)]:
        request = run(f"openssl req -new -nodes -subj /CN={name} -keyout {name}.key {key}")
        run(f"openssl x509 -req -days 30 -CA root.pem -CAkey root.key -extfile names -out {name}.pem", stdin=request, env=clock)


def setting(cluster, name):
    return json.loads((cluster.dir / "cloud.json").read_text())[name]


def tls(cluster, words, **options):
    return loligo("tls --openrc", cluster.dir / "openrc", *words.split(), **options)


def tls_refuses(cluster, pattern, words):
    loligo_refuses(1, pattern, "tls --openrc", cluster.dir / "openrc", *words.split())


def restart_agent(cluster, *flags):
    """The first host's agent, with consoles."""
    folder = cluster.dir
    api = f"http://{setting(cluster, 'listen')}/compute"
    cluster.kill("agent")
    loligo(
        f"agent --fake --screens 127.0.0.1:0 --host {setting(cluster, 'host')} --cloud {api}"
        f" --dir {folder}/agent --novnc {folder}/novnc --ceph-conf {folder}/cloud/ceph.conf"
        f" --pid-file {folder}/run/agent.pid --log-file {folder}/log/agent.log",
        *flags,
    )
    cluster.killed.remove("agent")


def curl(*words):
    """Every name leads to loopback."""
    return run("curl -sS --connect-to ::127.0.0.1:", *words)


def plain_status(address):
    return curl("-o", "body", "-w", "%{http_code}", f"http://{address}/identity/v3")


def handshake(ca, address, flags=""):
    """What openssl tells of a handshake with the checks of Python 3.13. Nothing if it fails."""
    done = attempt(f"openssl s_client -brief -x509_strict -verify_return_error -CAfile {ca} -connect {address} {flags}")
    return done.stderr.decode() if done.returncode == 0 else ""


def serves(name, address):
    """Whether the operator's certificate of this name answers there."""
    return re.search(f"CN *= *{name}", handshake("root.pem", address, "-servername api.example.org"))


def pem(*files):
    return b"".join(Path(file).read_bytes() for file in files)


def write_untidy_bundle(file):
    """The second certificate as Windows might save it: a byte order mark, the root first, an old form of the key, and CRLF."""
    blocks = pem("root.pem", "second.pem") + run_bytes("openssl ec -in second.key")
    Path(file).write_bytes(codecs.BOM_UTF8 + blocks.replace(b"\n", b"\r\n"))


def boot(cluster, host):
    """The id of a server that only the agent of this host can have made active."""
    admin = Login.administrator(cluster.dir)
    image = admin.ok("POST", IMAGES, {"name": "blank", "disk_format": "raw", "container_format": "bare"})["id"]
    admin.ok("PUT", f"{IMAGES}/{image}/file", bytes(4096))

    new = {"name": "one", "flavorRef": "1", "imageRef": image, "networks": "none", "host": host}
    server = admin.ok("POST", admin.paths["server"], {"server": new}, COMPUTE_2_74)["server"]["id"]
    return admin.until("server", server, "ACTIVE")["id"]


def console_url(cluster, start):
    """Boots a server, and waits until its console's URL starts so."""
    admin = Login.administrator(cluster.dir)
    path = f"{admin.paths['server']}/{boot(cluster, setting(cluster, 'host'))}/remote-consoles"

    def look():
        status, answer = admin.ask("POST", path, {"remote_console": {"protocol": "vnc", "type": "novnc"}}, COMPUTE_2_74)
        url = answer["remote_console"]["url"] if status == 200 else ""
        return url if url.startswith(start) else ""

    return wait_until(f"a console at {start}", look)


def test_a_plain_cloud_first_allows_tls_and_then_requires_it(own_cluster):
    cluster = own_cluster()
    cluster.up(SMALL_CLOUD)
    address = setting(cluster, "listen")
    shutil.copy(cluster.dir / "openrc", "plain.rc")
    loligo_refuses(1, "loligo tls enable", "up --cloud --tls --dir", cluster.dir)
    loligo_refuses(1, "is no DNS name", "tls --openrc plain.rc enable --name", "a b")

    assert "mode: optional" in tls(cluster, "enable --allow-plain --name cloud.example.org")
    assert f'"http://{address}/' in curl(f"http://{address}/identity/v3")

    assert "mode: required" in tls(cluster, "enable")
    assert plain_status(address) == "400"
    assert "Use https://" in Path("body").read_text()
    loligo_refuses(1, "requires TLS", "tls --openrc plain.rc status")

    ca = cluster.dir / "ca.pem"
    assert pem(ca) == pem(cluster.dir / "cloud/ca.pem")
    assert handshake(ca, address, "-verify_ip 127.0.0.1")
    assert handshake(ca, address, "-verify_hostname cloud.example.org -tls1_2")
    assert attempt("grep -rl", "PRIVATE KEY", cluster.dir / "cloud", cluster.dir / "log").stdout == b""


def test_stock_s_client_follows_the_switch_by_openrc_and_by_clouds_yaml(switched):
    Path("disk").write_bytes(os.urandom(3 << 20))
    admin = Login.administrator(switched.dir)
    image = admin.openstack_json("image create --file disk disk")["id"]

    clouds = {"OS_CLIENT_CONFIG_FILE": switched.dir / "clouds.yaml"}
    admin.token = run("openstack --os-cloud loligo token issue -f value -c id", env=clouds).strip()
    assert admin.ok("GET", f"{IMAGES}/{image}/file") == Path("disk").read_bytes()

    catalog = json.dumps(admin.ok("GET", "/identity/v3/auth/catalog"))
    assert set(re.findall('https?://[^/"]*', catalog)) == {f"https://{admin.address}"}


def test_tls_cannot_be_turned_off(switched):
    _, answer = Login.administrator(switched.dir).ask("PUT", "/compute/tls", {"mode": "off"})
    assert "cannot be turned off" in str(answer)


def test_both_agents_follow_the_switch(switched):
    switched.up()
    boot(switched, f"{setting(switched, 'host')}-2")
    boot(switched, setting(switched, "host"))


def test_consoles_follow_the_switch_with_a_ca_of_their_own(switched):
    url = console_url(switched, "https://127.0.0.1:")
    address = urlsplit(url).netloc
    assert curl("--cacert", switched.dir / "console-ca.pem", url) == "page"
    assert "Use https://" in curl(f"http://{address}/vnc_auto.html")

    assert handshake(switched.dir / "console-ca.pem", address, "-verify_ip 127.0.0.1")
    assert not handshake(switched.dir / "ca.pem", address), "clients of the API trust a host's certificate"


def test_the_operator_s_certificate_is_renewed_without_a_restart_and_a_bad_one_is_refused(switched, operator_ca):
    admin = Login.administrator(switched.dir)
    key = run("openssl rsa -traditional -in first.key")
    assert "example.org; until 2" in tls(switched, "certificate --cert first.pem --key /dev/stdin", stdin=key)

    tls_refuses(switched, "does not belong", "certificate --cert second.pem --key first.key")
    tls_refuses(switched, "expired on", "certificate --cert expired.pem --key expired.key")
    _, answer = admin.ask("PUT", "/compute/tls", {"certificate": {"chain": "none", "key": ""}})
    assert "no block BEGIN CERTIFICATE" in str(answer)
    assert serves("first", admin.address)

    write_untidy_bundle("all.pem")
    tls(switched, "certificate --cert all.pem")
    assert serves("second", admin.address)
    by_name = f"https://api.example.org:{admin.address.partition(':')[2]}/"
    assert f'"{by_name}' in curl("--cacert", "root.pem", f"{by_name}identity/v3")

    switched.kill("cloud")
    switched.up()
    assert serves("second", admin.address)
    boot(switched, setting(switched, "host"))

    tls(switched, "certificate --remove")
    assert not serves("second", admin.address)


def test_a_console_s_certificate_is_renewed_from_its_file_and_a_bad_one_is_refused(switched, operator_ca, request):
    bundle = Path("all.pem").absolute()
    write_untidy_bundle(bundle)
    restart_agent(switched, "--console-cert", bundle)
    request.addfinalizer(lambda: restart_agent(switched))
    url = console_url(switched, f"https://{setting(switched, 'host')}.example.org:")
    address = f"127.0.0.1:{urlsplit(url).port}"

    bundle.write_bytes(pem("expired.pem", "expired.key"))
    wait_until("the agent to tell why it refuses", lambda: "expired on" in switched.log("agent"))
    assert serves("second", address)

    bundle.write_bytes(pem("first.pem", "first.key"))
    wait_until("the new certificate", lambda: serves("first", address))


def test_each_member_of_a_new_cloud_requires_tls_also_at_the_shared_address(own_cluster):
    cluster = own_cluster()
    cluster.up(SMALL_CLOUD, "--members", 3, "--tls")
    ca = cluster.dir / "cloud/ca.pem"
    assert "mode: required" in tls(cluster, "status")

    fingerprint = hashlib.sha256(run_bytes("openssl x509 -outform der -in", ca)).hexdigest()
    assert (cluster.dir / "agent/secret").read_text().strip().endswith(f".{fingerprint}")

    for address in [member["api"] for member in setting(cluster, "members")] + [setting(cluster, "listen")]:
        assert handshake(ca, address, "-verify_ip 127.0.0.1")
        assert plain_status(address) == "400"
