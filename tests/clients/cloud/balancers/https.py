"""See https.sh. Clients and members are namespaces, on two hosts with real agents."""

import contextlib
import os
import ssl
import subprocess
import sys
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric import ed25519, rsa
from lblab import API, BalancerLab, Server, connect, fetch
from netlab import PATIENCE, TAG, inside, say, sh, wait
from o_http import openrc, same
from tlslab import DAY, NOW, SECRETS, Certificate, Client, Load, serve, serving, store, store_container, trusting

from harness.dashboard import Client as WebPage

LIMIT = 20 * PATIENCE

lab = BalancerLab(sys.argv[1])
for number in 1, 2:
    lab.add_host(number)
    lab.start(f"h{number}")
subnet = lab.subnet("10.0.0.0/24")
six = lab.subnet("fd00::/64", subnet["network_id"])
groups = {"security_groups": [lab.open_group()]}
members = {name: lab.guest(name, host, subnet, six, **groups)["ips"] for name, host in [("a", "h1"), ("b", "h2")]}
lab.guest("client", "h1", subnet)
Server("a")

root = Certificate("root")
intermediate = Certificate("intermediate", root, is_ca=True)
www = Certificate("www.example.com", intermediate, rsa.generate_private_key(65537, 2048))
shop, blog, foreign = (Certificate(f"{name}.example.com", intermediate) for name in ("shop", "blog", "foreign"))
context = trusting(root)


def new_site(**fields):
    pool = {"name": "web", "protocol": "HTTP", "lb_algorithm": "ROUND_ROBIN"}
    pool["members"] = [{"address": members["a"][0], "protocol_port": 80}]
    listener = {"protocol": "TERMINATED_HTTPS", "protocol_port": 443, "default_pool": pool} | fields
    return lab.active(lab.create("loadbalancer", vip_subnet_id=subnet["id"], listeners=[listener]))


def change(**fields):
    lab.api("PUT", listener_path, {"listener": fields})
    lab.active(site)


def client(name="www.example.com", using=context):
    return contextlib.closing(Client("client", site["vip_address"], 443, name, using))


def served(name="www.example.com", using=context):
    """The serial of the certificate with which a request succeeds."""
    with client(name, using) as one, contextlib.suppress(OSError):
        return one.serial if one.get()[0].status == 200 else None


def proxies(balancer):
    spaces = [f"{TAG}{host}-balancer-{balancer['id']}" for host in lab.holders(balancer)]
    return [int(pid) for space in spaces for pid in sh("wire", f"ip netns pids {space}").split() if is_proxy(pid)]


def is_proxy(pid):
    with contextlib.suppress(OSError):
        return Path(f"/proc/{pid}/comm").read_text() == "haproxy\n"


def files_with(certificate):
    """The files in memory that have its key, of all processes."""
    found = []
    for path in Path("/proc").glob("[0-9]*/fd/*"):
        with contextlib.suppress(OSError):
            if os.readlink(path).startswith("/memfd:") and certificate.is_in(path.read_bytes()):
                found.append(path)
    return found


say("three names: PKCS#12 as OpenSSL 3 and 1.1 write it, and a container of files that Windows has saved")
parts = {"certificate": blog.pem, "private_key": blog.key_pem, "intermediates": root.pem + intermediate.pem}
container = store_container(lab, **{name: b"\xef\xbb\xbf" + pem.replace(b"\n", b" \r\n") for name, pem in parts.items()})
site = new_site(
    default_tls_container_ref=store(lab, www.pkcs12()),
    sni_container_refs=[store(lab, shop.pkcs12("-legacy")), container],
    insert_headers={"X-Forwarded-Proto": "true"},
    hsts_max_age=600,
    hsts_include_subdomains=True,
)
listener_path = f"listeners/{site['listeners'][0]['id']}"
same([served(f"{name}.example.com") for name in ("www", "shop", "blog")], [www.serial, shop.serial, blog.serial])
with client() as one:
    response, body = one.get()
    same(response.headers["strict-transport-security"], "max-age=600; includeSubDomains")
    assert "x-forwarded-proto: https" in body, body
shown = lab.api("GET", listener_path)["listener"]["tls_certificates"]
same([one["names"] for one in shown], [["www.example.com"], ["shop.example.com"], ["blog.example.com"]])
page = WebPage(lab.cloud.address, "admin", openrc(f"{lab.folder}/cloud")["OS_PASSWORD"])
html = page.ask(f"/dashboard/balancers/{site['id']}")[1]
for text in "TERMINATED_HTTPS 443", "shop.example.com", f"{NOW + 90 * DAY:%Y-%m-%dT%H:%M:%S}":
    assert text in html, (text, html)

say("what is unfit is refused, and the listener stays as it is")
with www.file() as path:
    sha1 = subprocess.check_output(["openssl", "req", "-x509", "-sha1", "-key", path, "-subj", "/CN=old"])
weak_ca = Certificate("weak", root, rsa.generate_private_key(65537, 1024), is_ca=True)
for cause, reference in {
    "has a password": store(lab, shop.pkcs12("-passout", "pass:word")),
    "iterations": store(lab, shop.pkcs12("-nomac", "-certpbe", "NONE", "-iter", "400001")),
    "no PKCS#12": store(lab, shop.pem),
    "0 keys": store(lab, shop.pkcs12("-nokeys")),
    "valid only from": store(lab, Certificate("early.example.com", root, age=-30).pkcs12()),
    "expired on": store(lab, Certificate("late.example.com", root, days=-1).pkcs12()),
    "neither RSA": store(lab, Certificate("ed.example.com", root, ed25519.Ed25519PrivateKey.generate()).pkcs12()),
    "weaker than RSA": store(lab, Certificate("weak.example.com", weak_ca).pkcs12()),
    "weaker than SHA-256": store_container(lab, certificate=sha1, private_key=www.key_pem),
    "does not belong": store_container(lab, certificate=shop.pem, private_key=blog.key_pem),
}.items():
    status, fault = lab.cloud.ask("PUT", f"{API}/{listener_path}", {"listener": {"default_tls_container_ref": reference}})
    assert status == 400 and cause in fault["faultstring"], (cause, status, fault)
same(served(), www.serial)

say("versions, ciphers and ALPN")
old, modern = trusting(root), trusting(root)
old.maximum_version = ssl.TLSVersion.TLSv1_2
modern.set_alpn_protocols(["h2", "http/1.1"])


def negotiated(using):
    with client(using=using) as one:
        one.connect()
        return one.sock.version(), one.sock.cipher()[0], one.sock.selected_alpn_protocol()


same(negotiated(modern), ("TLSv1.3", "TLS_AES_256_GCM_SHA384", "h2"))
change(tls_ciphers="TLS_AES_128_GCM_SHA256:ECDHE-RSA-AES256-SHA384", alpn_protocols=["http/1.1"])
same(negotiated(modern), ("TLSv1.3", "TLS_AES_128_GCM_SHA256", "http/1.1"))
same(negotiated(old), ("TLSv1.2", "ECDHE-RSA-AES256-SHA384", None))
change(tls_versions=["TLSv1.3"])
same(served(using=old), None)
change(tls_versions=None, tls_ciphers=None, alpn_protocols=None)

say("clients' certificates")
staff = Certificate("staff")
alice, revoked = Certificate("alice", staff), Certificate("revoked", staff)
change(
    client_authentication="MANDATORY",
    client_ca_tls_container_ref=store(lab, staff.pem),
    client_crl_container_ref=store(lab, staff.revoke(revoked)),
    insert_headers={"X-SSL-Client-CN": "true"},
)
same([served(using=trusting(root, own)) for own in (None, revoked, shop)], [None] * 3)
with client(using=trusting(root, alice)) as one:
    # Whether the value is in quotes depends on HAProxy's release.
    assert "x-ssl-client-cn: alice" in (body := one.get()[1].replace('"', "")), body
change(client_authentication="NONE", client_ca_tls_container_ref=None, client_crl_container_ref=None)

say("a certificate is replaced under load")
with Load("client", site["vip_address"], 443, "www.example.com", context) as load:
    first = www
    for _ in range(5):
        load.await_serving(www)
        www = Certificate("www.example.com", intermediate)
        change(default_tls_container_ref=(current := store(lab, www.pkcs12())))
    load.await_serving(www)
say("the old proxies end with their connections")
wait("the files with the first key", lambda: files_with(first), [], LIMIT)

say("TLS to members: b's certificate is revoked later, and both want the balancer's")
own, members_ca = Certificate("balancer", staff), Certificate("members")
of_member = {name: Certificate(f"{name}.test", members_ca) for name in members}
for name, certificate in of_member.items():
    with certificate.file() as path:
        serve(name, 443, name, serving(path, staff.pem))
pool = lab.create(
    "pool",
    loadbalancer_id=site["id"],
    protocol="HTTP",
    lb_algorithm="ROUND_ROBIN",
    tls_enabled=True,
    ca_tls_container_ref=store(lab, members_ca.pem),
    members=[
        {"name": "a", "address": members["a"][0], "protocol_port": 443},
        {"name": "b", "address": members["b"][1], "protocol_port": 443, "subnet_id": six["id"]},
    ],
    healthmonitor={"type": "HTTP", "delay": 1, "timeout": 5, "max_retries": 1, "max_retries_down": 1},
)["id"]
lab.await_health(pool, a="ERROR", b="ERROR")
lab.api("PUT", f"pools/{pool}", {"pool": {"tls_container_ref": store(lab, own.pkcs12())}})
lab.await_health(pool, a="ONLINE", b="ONLINE")
for protocol, port in ("HTTP", 80), ("TCP", 81):
    lab.create("listener", loadbalancer_id=site["id"], protocol=protocol, protocol_port=port, default_pool_id=pool)
lab.active(site)


def answering(port):
    return {fetch("client", site["vip_address"], port, "/", "Host: site").partition("\r\n\r\n")[2] for _ in range(4)}


same([answering(80), answering(81)], [{"a", "b"}] * 2)
lab.api("PUT", f"pools/{pool}", {"pool": {"crl_container_ref": store(lab, members_ca.revoke(of_member["b"]))}})
lab.await_health(pool, a="ONLINE", b="ERROR")
same(answering(80), {"a"})

say("a key outlives its secret: through a failover, and the death of agent and proxy")
lab.cloud.ok("DELETE", f"{SECRETS}/{current.rpartition('/')[2]}")
[before] = lab.holders(site)
lab.api("PUT", f"loadbalancers/{site['id']}/failover")
lab.active(site)
[host] = lab.holders(site)
assert host != before
wait("the certificate", served, www.serial, LIMIT)

lab.agents[host].kill()
lab.agents[host].wait()
for pid in proxies(site):
    os.kill(pid, 9)
lab.start(host)
wait("the certificate", served, www.serial, LIMIT)

say("no proxy can read the keys of another")
other = new_site(default_tls_container_ref=store(lab, foreign.pkcs12()))
plain = new_site(protocol="HTTP")
[key_file] = files_with(foreign)
[owner] = proxies(other)
same((key_file.parts[2], key_file.stat().st_mode & 0o777), (str(owner), 0o600))


def opens(reader, path):
    """What a process reads that has the user, the groups and the namespace of a balancer's proxy."""
    status = dict(line.split(":", 1) for line in Path(f"/proc/{proxies(reader)[0]}/status").read_text().splitlines())
    same([int(status["CapEff"], 16), status["Groups"].split()], [0, []])
    [user], [group] = ({int(word) for word in status[key].split()} for key in ("Uid", "Gid"))
    with inside(f"{TAG}{lab.holders(reader)[0]}-balancer-{reader['id']}"):
        command = ["sh", "-c", 'exec 3<"$0" && echo opened && cat <&3', path]
        return subprocess.run(command, user=user, group=group, extra_groups=[], cwd="/", capture_output=True).stdout


assert foreign.is_in(opens(other, key_file)) and opens(other, f"/proc/{owner}/mem"), "the test's own way must work"
for reader in site, plain:
    same([opens(reader, path) for path in (key_file, f"/proc/{owner}/mem", f"/proc/{owner}/environ")], [b""] * 3)
limits = Path(f"/proc/{owner}/limits").read_text().partition("Max core file size")[2].split()
assert int(limits[1]) <= 1, "it could be made to dump its memory"

say("keys go with their listener, and are in no file")
lab.api("DELETE", f"listeners/{other['listeners'][0]['id']}")
wait("the files with its key", lambda: files_with(foreign), [], LIMIT)
with contextlib.suppress(ConnectionRefusedError), connect("client", other["vip_address"], 443):
    raise AssertionError("it still listens")
written = [path for path in Path(lab.folder).rglob("*") if path.is_file()]
assert any("audit" in path.name for path in written), written
same([path for path in written for key in (www, blog, foreign, own) if key.is_in(path.read_bytes())], [])
say("ok")
