"""See https_tempest.sh.

usage: https_tempest.py FOLDER [REGEX]

Octavia's tests want two guests with a web server that Debian's package lacks. Namespaces stand in for them.
"""

import importlib
import pathlib
import sys
import tempfile
import warnings

from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from tempestlab import CLOUD_OPTIONS, configure, discover

from harness.balancer_lab import BalancerLab
from harness.balancer_tls import serve, serving
from harness.network_lab import inside, make_wire, sh
from harness.suite import Group, judge

OCTAVIA, BARBICAN = "octavia_tempest_plugin.tests.barbican_scenario.v2", "barbican_tempest_plugin.tests.api"

warnings.simplefilter("ignore")
# Else eventlet is the first to import it, and gives it an `ssl` of its own.
importlib.import_module("httpx")
folder, chosen = pathlib.Path(sys.argv[1]), "".join(sys.argv[2:])
make_wire()
lab = BalancerLab(str(folder), options=CLOUD_OPTIONS)
lab.add_host(1, "--bridge", "public:br-ext")
sh("h1", "ip link add br-ext address 02:00:00:00:00:01 type bridge; ip link set br-ext up")
sh("h1", "ip address add 203.0.113.1/24 dev br-ext")
lab.start("h1")
lab.guest("first", "h1", lab.subnet("10.0.0.0/24"))
flat = {"provider:network_type": "flat", "provider:physical_network": "public", "router:external": True}
public = lab.subnet("203.0.113.0/24", lab.make("network", **flat)["id"])["network_id"]
lab.cloud.ok("POST", "/identity/v3/roles", {"role": {"name": "key-manager:service-admin"}})

settings = {
    "service_available": {"barbican": True},
    "validation": {"run_validation": True, "connect_method": "floating"},
    "network": {"public_network_id": public},
    "key_manager": {"max_microversion": "1.1"},
}
configure(folder, False, settings)
base = importlib.import_module("octavia_tempest_plugin.tests.test_base").LoadBalancerBaseTestWithCompute
certificates = importlib.import_module("octavia_tempest_plugin.common.cert_utils")


def create_webserver(cls, name, network):
    subnet = next(s for s in (cls.lb_member_1_subnet, cls.lb_member_2_subnet) if s["network_id"] == network["id"])
    port = lab.guest(name[-10:], "h1", subnet, port_security_enabled=False)
    cls.addClassResourceCleanup(lab.cloud.ok, "DELETE", f"/network/v2.0/ports/{port['id']}")
    return {"server": port, "ipv4_address": port["ips"][0], "public_ipv4_address": port["name"]}


def start_webserver(cls, space, _ssh_key, number, revoke_cert=False):
    certificate, key = certificates.generate_server_cert_and_key(cls.member_ca_cert, cls.member_ca_key, space)
    if revoke_cert:
        cls.member_crl = certificates.generate_certificate_revocation_list(cls.member_ca_cert, cls.member_ca_key, certificate)

    with tempfile.NamedTemporaryFile(buffering=0) as file:
        file.write(certificate.public_bytes(Encoding.PEM) + key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
        client_ca = cls.member_client_ca_cert.public_bytes(Encoding.PEM)
        for port, context in (80, None), (443, serving(file.name)), (9443, serving(file.name, client_ca)):
            serve(space, port, str(number), context)


base._create_webserver = classmethod(create_webserver)
base._install_start_webserver = classmethod(start_webserver)
# These two check the guests by their floating addresses, not the balancer.
base._validate_webserver = base._validate_udp_server = classmethod(lambda *_: None)

tests = discover(OCTAVIA, chosen) + discover(BARBICAN, chosen)
groups = [Group("Octavia's TLS", OCTAVIA, 0 if chosen else 13), Group("Barbican's API", BARBICAN, 0 if chosen else 11)]
with inside("h1"):
    sys.exit(not judge(tests, pathlib.Path(__file__).with_name("https_tempest_expected.txt"), groups, folder / "tempest.tsv"))
