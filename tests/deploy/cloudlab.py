"""A cloud with real guests in the lab, made by `loligo deploy apply` from one file.

ceph1 to ceph3 have the monitors, the OSDs and the cloud's members. Each compute host has a libvirt of its own, and
emulates its guests. In a converged cloud, host1 to host3 are both, as the manual recommends. The lab reaches a guest
by ssh, at a floating address.
"""

import http.client
import json
import os
import re
import shlex
import shutil
import ssl
import subprocess
import sys
import time
import urllib.parse

from lab import PUBLIC_GATEWAY, ROOT, WORK, sh, until, write

sys.path.append("tests/clients/cloud/support")
from qemu_process import Qemu  # noqa: E402

STORAGE_HOSTS = ["ceph1", "ceph2", "ceph3"]
CONVERGED_HOSTS = ["host1", "host2", "host3"]
SHARED_ADDRESS = "10.77.0.100"
SERVERS = "/compute/v2.1/servers"
NETWORK = "/network/v2.0"
SSH_KEY = ROOT / "root/.ssh/id_ed25519"
SSH = f"""ssh -F none -i {SSH_KEY} -oBatchMode=yes -oLogLevel=error -oStrictHostKeyChecking=no
    -oUserKnownHostsFile=/dev/null""".split()
INITIAL = f"""
[initial]
flavors = true
images = {{ tiny = "/lab/tiny.raw" }}
networks = {{ gateway = "{PUBLIC_GATEWAY}", floating = ["10.77.1.100", "10.77.1.199"] }}
"""


class Api:
    """The administrator's session, by the openrc in a host's working folder."""

    def __init__(self, host):
        text = (host.root / "root/my-cluster/openrc").read_text()
        rc = {key: value.strip("'") for key, value in re.findall(r"^export (\w+)=(.*)$", text, re.M)}
        self.address, self.token = urllib.parse.urlparse(rc["OS_AUTH_URL"]).netloc, ""
        self.ca = f"{host.root}{rc['OS_CACERT']}" if "OS_CACERT" in rc else None
        self.tls = self.ca and ssl.create_default_context(cafile=self.ca)
        domain = {"name": "Default"}
        user = {"name": rc["OS_USERNAME"], "password": rc["OS_PASSWORD"], "domain": domain}
        scope = {"project": {"name": rc["OS_PROJECT_NAME"], "domain": domain}}
        login = {"auth": {"identity": {"methods": ["password"], "password": {"user": user}}, "scope": scope}}
        self.project = self("POST", "/identity/v3/auth/tokens", login)["token"]["project"]["id"]

    def request(self, method, path, body=None, version="latest", headers=(), timeout=120, address=None):
        """Status and body of the response. Bytes are sent as a file, all else as JSON."""
        is_file = isinstance(body, bytes)
        head = {"x-auth-token": self.token, "openstack-api-version": f"compute {version}", **dict(headers)}
        head["content-type"] = "application/octet-stream" if is_file else "application/json"
        if self.tls:
            connection = http.client.HTTPSConnection(address or self.address, timeout=timeout, context=self.tls)
        else:
            connection = http.client.HTTPConnection(address or self.address, timeout=timeout)
        try:
            connection.request(method, path, body if is_file or body is None else json.dumps(body).encode(), head)
            response = connection.getresponse()
            self.token = response.getheader("x-subject-token", self.token)
            content = response.read()
            is_json = content and "json" in response.getheader("content-type", "")
            return response.status, json.loads(content) if is_json else content
        finally:
            connection.close()

    def __call__(self, method, path, body=None, **options):
        status, content = self.request(method, path, body, **options)
        assert status < 300, f"{method} {path}: {status} {content}"
        return content

    def network(self, kind, **fields):
        """Creates a resource of the network service."""
        return self("POST", f"{NETWORK}/{kind.replace('_', '-')}s", {kind: fields})[kind]


class Guest:
    """A server. Calling it runs a shell line inside, which must succeed."""

    CONNECT_SECONDS = 10

    def __init__(self, cloud, server_id):
        self.cloud, self.id, self.path = cloud, server_id, f"{SERVERS}/{server_id}"
        [port] = until("the server has a port", lambda: cloud.api("GET", f"{NETWORK}/ports?device_id={server_id}")["ports"])
        self.port, self.address = port["id"], port["fixed_ips"][0]["ip_address"]
        floating = cloud.api.network("floatingip", floating_network_id=cloud.network_id("public"), port_id=self.port)
        self.floating = floating["floating_ip_address"]

    def show(self):
        return self.cloud.api("GET", self.path)["server"]

    def action(self, body, **options):
        return self.cloud.api("POST", f"{self.path}/action", body, **options)

    def host(self):
        """The host that the API names."""
        return self.cloud.hosts[self.show()["OS-EXT-SRV-ATTR:host"]]

    def copies(self):
        """The pid of its QEMU on each host that has one."""
        hosts = [host for host in self.cloud.hosts.values() if host.is_compute and host.process]
        found = {host.name: host.answer(f"grep -las 'qemu-system-x86_6[4].*{self.id}' /proc/[0-9]*/cmdline")[0] for host in hosts}
        return {name: int(file.split("/")[2]) for name, file in found.items() if file}

    def qemu(self):
        return Qemu(self.id, self.host())

    def start(self, line):
        """Starts a shell line. Its stdout and stderr come as one."""
        words = [*SSH, f"-oConnectTimeout={self.CONNECT_SECONDS}", f"root@{self.floating}", f"sh -ec {shlex.quote(line)}"]
        return subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def answer(self, line):
        process = self.start(line)
        try:
            return process.communicate(timeout=120)[0].strip(), process.returncode
        except subprocess.TimeoutExpired:
            process.kill()
            return process.communicate()[0] + "\n(timed out)", process.returncode

    def holds(self, line):
        return self.answer(line)[1] == 0

    def __call__(self, line):
        output, code = self.answer(line)
        assert code == 0, f"guest {self.id}: {line}\ngot {code}:\n{output[-3000:]}"
        return output

    def await_ssh(self, seconds=240):
        def answers():
            server = self.show()
            assert server["status"] != "ERROR", server.get("fault")
            return self.holds("true") or time.sleep(1)

        until(f"guest {self.id} answers ssh", answers, seconds)

    def boot_id(self):
        return self("cat /proc/sys/kernel/random/boot_id")

    def identity(self):
        """It stays the same as long as the guest neither restarts nor moves."""
        return self.copies(), self.boot_id()

    def attach_volume(self, **fields):
        """Attaches a new volume of 1 GiB. Returns its id, and its device in the guest."""
        api, volumes = self.cloud.api, f"/volume/v3/{self.cloud.api.project}/volumes"
        volume = api("POST", volumes, {"volume": {"size": 1, **fields}})["volume"]["id"]
        until("the volume is made", lambda: api("GET", f"{volumes}/{volume}")["volume"]["status"] == "available")
        attachment = api("POST", f"{self.path}/os-volume_attachments", {"volumeAttachment": {"volumeId": volume}})
        until("the volume is attached", lambda: api("GET", f"{volumes}/{volume}")["volume"]["status"] == "in-use")
        device = attachment["volumeAttachment"]["device"]
        until(f"the guest has {device}", lambda: self.holds(f"test -b {device}"))
        return volume, device


class Cloud:
    """Boots the hosts, and deploys. `options` are those of `describe`."""

    storage_hosts = STORAGE_HOSTS
    hypervisor = "qemu"

    def __init__(self, lab, computes=2, program="loligo", is_converged=False, **options):
        lab.ship_client_lib()
        if is_converged:
            self.storage_hosts = CONVERGED_HOSTS
        names = self.storage_hosts + [f"compute{n + 1}" for n in range(0 if is_converged else computes)]
        self.hosts = dict(zip(names, lab.add(*names), strict=True))
        self.admin, self.options = self.hosts[names[0]], {}
        shutil.copy(os.environ["GUEST_DISK"], WORK / "shared/tiny.raw")
        self.apply(program, **options)

    def describe(self, members=3, osds=("sdb",), client_lib=None, compute_keys="", initial=True):
        """The text of cluster.toml."""
        text = f'cloud_address = "{SHARED_ADDRESS}"\n' if members > 1 else ""
        text += INITIAL * initial
        for name, host in self.hosts.items():
            roles = []
            keys = ""
            if name in self.storage_hosts:
                roles += ["mon"] + ["admin"] * (host is self.admin) + ["cloud"] * (name in self.storage_hosts[:members])
                keys += f"osds = {json.dumps(osds)}\n"

            if host.is_compute:
                roles.append("compute")
                keys += f'hypervisor = "{self.hypervisor}"\nbridges = {{ public = "br-public" }}\n'
                keys += "" if client_lib is None else f"client_lib = {json.dumps(client_lib)}\n"
                keys += compute_keys
            text += f"\n[hosts.{name}]\nroles = {json.dumps(roles)}\n{keys}\n"
        return text

    def apply(self, program="loligo", **changes):
        """Applies the file with these options changed, and returns the command's output."""
        self.options |= changes
        write(self.admin.root / "root/my-cluster/cluster.toml", self.describe(**self.options))
        output = self.admin(f"{program} deploy apply cluster.toml --yes")
        self.log_in()
        self.await_agents()
        return output

    def log_in(self):
        self.api = Api(self.admin)

    def await_agents(self, seconds=120):
        wanted = ["up" for host in self.hosts.values() if host.is_compute]
        path = "/compute/v2.1/os-services"
        until("all agents are up", lambda: [service["state"] for service in self.api("GET", path)["services"]] == wanted, seconds)

    def await_cold_start(self):
        """The storage may be healthy before a cloud node has taken the shared address."""
        until("the cluster is healthy", lambda: self.admin.holds("timeout 10 loligo ceph health | grep HEALTH_OK"), 400)
        holds_address = f"ip -4 address | grep -F {SHARED_ADDRESS}/"
        until("a cloud node leads", lambda: any(host.holds(holds_address) for host in self.hosts.values()))
        self.await_agents()

    def await_identities(self):
        """Guests that start from now on are fenced by their host's identity."""
        line = "journalctl -u loligo-agent | grep 'all guests of this host have its identity'"
        until("all hosts have identities", lambda: all(host.holds(line) for host in self.hosts.values() if host.is_compute))

    def openstack(self, line):
        """The output of stock's client."""
        root = self.admin.root
        return sh(f". {root}/root/my-cluster/openrc; OS_CACERT=${{OS_CACERT:+{root}$OS_CACERT}} timeout 120 openstack {line}")

    def network_id(self, name):
        return self.api("GET", f"{NETWORK}/networks?name={name}")["networks"][0]["id"]

    def create(self, name, host, **fields):
        """Creates a server in the network `private`, and does not wait. Guests reach each other at every port."""
        if not self.api("GET", "/compute/v2.1/os-keypairs")["keypairs"]:
            key = {"name": "lab", "public_key": SSH_KEY.with_suffix(".pub").read_text().strip()}
            self.api("POST", "/compute/v2.1/os-keypairs", {"keypair": key})
        server = {"name": name, "host": host, "flavorRef": "1", "key_name": "lab"}
        server["imageRef"] = self.api("GET", "/image/v2/images?name=tiny")["images"][0]["id"]
        server["networks"] = [{"uuid": self.network_id("private")}]
        server["security_groups"] = [{"name": "default"}, {"name": "ssh"}]
        return Guest(self, self.api("POST", SERVERS, {"server": server | fields}, version="2.74")["server"]["id"])

    def boot(self, **hosts):
        """Creates servers, each on its host, and waits until they answer."""
        began = time.monotonic()
        guests = [self.create(name, host) for name, host in hosts.items()]
        for guest in guests:
            guest.await_ssh()
        print(f"  {time.monotonic() - began:5.1f} s  boot {' '.join(hosts)}", flush=True)
        return guests
