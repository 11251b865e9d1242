"""The lists of an OpenStack of any size, in Zed's forms, and a cloud of ours that has the names of its images.

A project has 50 servers, each with a port, a local disk and a volume, and a router with a load balancer.
"""

import dataclasses
import json
import random
import struct
import subprocess
import threading
import time
import urllib.parse
import uuid
from collections import defaultdict
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import bcrypt
import rados

from harness.built import LOLIGO
from harness.cloud import Json, Login
from harness.cluster import Cluster
from harness.wait import LIMIT_SECONDS

# The ids of a network and of its subnet, and the first two bytes of its addresses.
Network = tuple[str, str, str]
# A port's id, MAC address and IP address.
Port = tuple[str, str, str]

IMPORT = "openstack clouds.yaml --hashes hashes"
TIME = {"created_at": "2024-03-01T10:00:00Z", "updated_at": "2024-03-02T10:00:00Z"}
FLAVOR = {"vcpus": 1, "ram": 256, "disk": 1, "swap": 0, "extra_specs": {}}
CATALOG = {"image": "", "network": "", "load-balancer": "", "compute": "/v2.1", "volumev3": "/v3/admin", "orchestration": ""}
# Lists that every source has, and their keys.
LISTS = """identity/v3/domains identity/v3/projects identity/v3/roles identity/v3/role_assignments identity/v3/users
    compute/v2.1/flavors/detail=flavors compute/v2.1/os-aggregates=aggregates compute/v2.1/servers/detail=servers
    image/v2/images network/v2.0/networks network/v2.0/subnets network/v2.0/ports network/v2.0/routers network/v2.0/trunks
    network/v2.0/floatingips network/v2.0/rbac-policies=rbac_policies load-balancer/v2/lbaas/loadbalancers
    load-balancer/v2/lbaas/pools load-balancer/v2/lbaas/listeners load-balancer/v2/lbaas/healthmonitors
    load-balancer/v2/lbaas/l7policies load-balancer/v2/octavia/amphorae volumev3/v3/admin/qos-specs=qos_specs
    volumev3/v3/admin/types=volume_types volumev3/v3/admin/volumes/detail=volumes volumev3/v3/admin/snapshots/detail=snapshots
    volumev3/v3/admin/backups/detail=backups"""


def id_of(*name: str) -> str:
    return str(uuid.uuid5(uuid.NAMESPACE_OID, repr(name)))


class Site:
    def __init__(self, servers: int) -> None:
        paths = (word.partition("=") for word in LISTS.split())
        self.keys = {f"/{path}": key or path.rpartition("/")[2] for path, _, key in paths}
        self.lists: dict[str, list[Json]] = defaultdict(list)
        self.children: dict[str, list[Json]] = {}
        self.images: dict[str, list[str]] = defaultdict(list)
        self.macs = 0
        # Further services of its catalog, and the requests that would have changed it.
        self.catalog: list[Json] = []
        self.changes: list[str] = []
        self.change_status = 202
        self.hash = bcrypt.hashpw(b"old", bcrypt.gensalt(4)).decode()

        self.add("domains", "default", id="default", name="Default")
        self.role = self.add("roles", "member")
        self.add("flavors", "small", id="small", **FLAVOR)
        self.add("volume_types", "__DEFAULT__")
        self.image = self.add("images", "image", status="active", visibility="public", size=1, disk_format="raw",
                              container_format="bare", owner="admin")
        self.images["images"].append(self.image)
        self.public = self.network("public", "flat", "100.64.0.0/16", "", {"router:external": True})
        self.add("rbac_policies", "public", object_type="network", object_id=self.public[0], action="access_as_external",
                 target_tenant="*")
        for first in range(0, servers, 50):
            self.project(first // 50, range(first, min(first + 50, servers)))

    def add(self, key: str, label: str, more: Json | None = None, **fields: Any) -> str:
        record = {"id": id_of(key, label), "name": label, **TIME, **(more or {}), **fields}
        self.lists[key].append(record)
        return record["id"]

    def below(self, path: str, key: str, label: str, **fields: Any) -> None:
        self.keys[path] = key
        self.children.setdefault(path, []).append({"id": id_of(key, label), "name": label, **TIME, **fields})

    def network(
        self, name: str, kind: str, cidr: str, project: str, more: Json | None = None, segment: int | None = None
    ) -> Network:
        provider = {"provider:network_type": kind, "provider:segmentation_id": segment, "provider:physical_network": "public"}
        network = self.add("networks", name, provider | (more or {}), project_id=project, mtu=1442)
        gateway = cidr.replace("0/16", "1")
        pools = [{"start": cidr.replace("0/16", "2"), "end": cidr.replace("0.0/16", "255.254")}]
        subnet = self.add("subnets", name, network_id=network, project_id=project, cidr=cidr, gateway_ip=gateway,
                          allocation_pools=pools)
        return network, subnet, cidr.removesuffix("0.0/16")

    def port(
        self, name: str, network: Network, number: int, project: str, owner: str, device: str, more: Json | None = None
    ) -> Port:
        self.macs += 1
        mac = "fa:16:3e:" + self.macs.to_bytes(3).hex(":")
        address = f"{network[2]}{number >> 8}.{number & 255}"
        self.add("ports", name, more, network_id=network[0], project_id=project, mac_address=mac, device_owner=owner,
                 device_id=device, fixed_ips=[{"subnet_id": network[1], "ip_address": address}])
        return id_of("ports", name), mac, address

    def project(self, n: int, numbers: range) -> None:
        name = f"p{n}"
        project = self.add("projects", name, domain_id="default", parent_id="default")
        user = self.add("users", name, domain_id="default")
        assignment = {"user": {"id": user}, "role": {"id": self.role}, "scope": {"project": {"id": project}}}
        self.lists["role_assignments"].append(assignment)

        inner = self.network(name, "geneve", "10.0.0.0/16", project, segment=n + 1)
        router = self.add("routers", name, project_id=project, external_gateway_info={"network_id": self.public[0]})
        self.port(f"{name}-gateway", self.public, 2 * n + 2, "", "network:router_gateway", router)
        self.port(f"{name}-interface", inner, 1, project, "network:ha_router_replicated_interface", router)
        self.port(f"{name}-dhcp", inner, 2, project, "network:distributed", "ovn")
        ports = [self.server(number, project, user, inner) for number in numbers]

        *_, address = self.port(f"{name}-floating", self.public, 2 * n + 3, "", "network:floatingip", id_of("floatingips", name))
        forwarded = dict(external_port=2222, internal_port=22, protocol="tcp", internal_port_id=ports[0][0],
                         internal_ip_address=ports[0][2])
        floating = self.add("floatingips", name, project_id=project, floating_ip_address=address, router_id=router,
                            port_forwardings=[forwarded])
        self.below(f"/network/v2.0/floatingips/{floating}/port_forwardings", "port_forwardings", name, **forwarded)

        vlan = self.network(f"{name}-vlan", "vlan", "10.1.0.0/16", project, segment=n + 2)
        subport, *_ = self.port(f"{name}-subport", vlan, 9, project, "trunk:subport", id_of("trunks", name))
        self.add("trunks", name, project_id=project, port_id=ports[0][0],
                 sub_ports=[{"port_id": subport, "segmentation_type": "vlan", "segmentation_id": 7}])
        self.balancer(name, project, inner, ports[:3])

    def server(self, n: int, project: str, user: str, network: Network, **fields: Any) -> Port:
        name = f"s{n}"
        server = id_of("servers", name)
        port = self.port(name, network, 10 + n, project, "compute:nova", server)
        attachment = {"attachment_id": id_of("attachments", name), "server_id": server, "device": "/dev/vdb"}
        volume = self.add("volumes", name, {"os-vol-tenant-attr:tenant_id": project}, status="in-use", size=1, user_id=user,
                          volume_type="__DEFAULT__", attachments=[attachment])
        more = {"os-extended-volumes:volumes_attached": [{"id": volume}],
                "OS-EXT-SRV-ATTR:instance_name": f"instance-{n + 1:08x}",
                "OS-EXT-SRV-ATTR:hostname": name, "addresses": {"inner": [{"OS-EXT-IPS-MAC:mac_addr": port[1]}]}}
        usual = dict(status="ACTIVE", image={"id": self.image}, flavor=FLAVOR | {"id": "small", "original_name": "small"})
        self.add("servers", name, more, tenant_id=project, user_id=user, created=TIME["created_at"], **usual | fields)
        self.images["vms"].append(f"{server}_disk")
        self.images["volumes"].append(f"volume-{volume}")
        return port

    def balancer(self, name: str, project: str, network: Network, members: list[Port]) -> None:
        port, _, address = self.port(f"octavia-lb-{name}", network, 3, project, "Octavia", f"lb-{name}")
        balancer = self.add("loadbalancers", name, project_id=project, vip_port_id=port, vip_address=address)
        of = {"loadbalancers": [{"id": balancer}]}
        pool = self.add("pools", name, of, protocol="HTTP", lb_algorithm="ROUND_ROBIN",
                        session_persistence=None, tls_enabled=False)
        listener = self.add("listeners", name, of, protocol="HTTP", protocol_port=80, default_pool_id=pool, connection_limit=-1,
                            insert_headers={"X-Forwarded-For": "true"}, timeout_tcp_inspect=0, allowed_cidrs=None)
        self.add("healthmonitors", name, pools=[{"id": pool}], type="HTTP", delay=5, timeout=3, max_retries=2, url_path="/up")
        policy = self.add("l7policies", name, listener_id=listener, action="REJECT", position=1, redirect_url=None)
        self.below(f"/load-balancer/v2/lbaas/l7policies/{policy}/rules", "rules", name, type="PATH", compare_type="STARTS_WITH",
                   value="/private", invert=False)
        for *_, address in members:
            self.below(f"/load-balancer/v2/lbaas/pools/{pool}/members", "members", f"{name}-{address}", address=address,
                       protocol_port=8080, weight=1, subnet_id=network[1])

        guest = self.add("servers", f"amphora-{name}", status="ACTIVE")
        self.add("amphorae", name, compute_id=guest)
        self.port(f"amphora-{name}", network, 4, "service", "compute:nova", guest)

    def page(self, path: str, query: dict[str, str]) -> Json | None:
        """Its links name a host that nobody can reach, as behind a proxy."""
        if path not in self.keys:
            found = [server for server in self.lists["servers"] if path == f"/compute/v2.1/servers/{server['id']}"]
            return {"server": found[0]} if found else None

        key = self.keys[path]
        first = int(query.get("marker", 0))
        is_empty = query.get("os_hidden") or key == "roles" and "domain_id" in query
        records = [] if is_empty else self.children.get(path) or self.lists[key]
        end = len(records) if path.startswith("/identity") else first + min(int(query.get("limit", 1000)), self.page_size)
        link = {"rel": "next", "href": f"http://inner.invalid{path}?{urllib.parse.urlencode(query | {'marker': end})}"}
        return {key: records[first:end], f"{key}_links": [link] * (end < len(records))}

    def serve(self, folder: Path, page_size: int = 1000, trouble: float = 0) -> None:
        """Writes clouds.yaml and hashes, and serves until the process ends. The share `trouble` of GETs is slow or fails."""
        self.folder = folder
        self.page_size = page_size
        site = self
        rng = random.Random(1)
        tokens: set[str] = set()

        class Handler(BaseHTTPRequestHandler):
            def log_message(self, *_: object) -> None:
                pass

            def answer(self, status: int, body: Any, token: str = "", cut: int | None = None) -> None:
                data = json.dumps(body).encode()
                self.send_response(status)
                self.send_header("content-length", str(len(data)))
                self.send_header("x-subject-token", token)
                self.end_headers()
                self.wfile.write(data[:cut])

            def do_PUT(self) -> None:
                self.rfile.read(int(self.headers["content-length"]))
                site.changes.append(f"{self.command} {self.path}")
                return self.answer(site.change_status, {})

            def do_POST(self) -> None:
                if self.path != "/identity/v3/auth/tokens":
                    return self.do_PUT()
                self.rfile.read(int(self.headers["content-length"]))
                tokens.add(token := uuid.uuid4().hex)
                public = {"interface": "public", "region_id": "RegionOne"}
                urls = {kind: f"{url}/{kind}{path}" for kind, path in CATALOG.items()}
                catalog = [{"type": kind, "endpoints": [public | {"url": urls[kind]}]} for kind in urls]
                self.answer(201, {"token": {"roles": [{"name": "admin"}], "catalog": catalog + site.catalog}}, token)

            def do_GET(self) -> None:
                fault = rng.choice(["slow", "busy", "cut", "page", "logout"]) if rng.random() < trouble else None
                parts = urllib.parse.urlparse(self.path)
                body = site.page(parts.path, dict(urllib.parse.parse_qsl(parts.query)))
                time.sleep(0.2 * (fault == "slow"))
                if self.headers["x-auth-token"] not in tokens:
                    return self.answer(401, {})
                if fault == "logout":
                    tokens.clear()
                if self.headers["openstack-api-version"] == "compute 2.98":
                    return self.answer(406, {})
                status = 503 if fault == "busy" else 200 if body else 404
                self.answer(status, "a proxy's page" if fault == "page" else body, cut=-1 if fault == "cut" else None)

        server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        server.handle_error = lambda *_: None  # A killed import leaves broken connections.
        server.socket.listen(64)
        url = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, daemon=True).start()

        auth = {"auth_url": f"{url}/identity", "username": "admin", "password": "x", "project_name": "admin"}
        (folder / "clouds.yaml").write_text(json.dumps({"clouds": {"old": {"auth": auth, "region_name": "RegionOne"}}}))
        (folder / "hashes").write_text("".join(f"{user['id']}\t{self.hash}\n" for user in self.lists["users"]))

    def add_images(self, conf: Path) -> None:
        """Enters the names of its images into the pools of a cluster. They have no data."""
        with rados.Rados(conffile=str(conf)) as cluster:
            for pool, names in self.images.items():
                with cluster.open_ioctx(pool) as io, rados.WriteOpCtx() as op:
                    io.set_omap(op, [f"name_{name}" for name in names], [struct.pack("<I", 1) + b"x"] * len(names))
                    io.operate_write_op(op, "rbd_directory")


@dataclasses.dataclass
class Target:
    """A cloud that imports a site. Its commands run in the folder in which the site is served."""

    cluster: Cluster
    site: Site

    @classmethod
    def create(cls, cluster: Cluster, site: Site) -> "Target":
        cluster.up("--osds 1 --osd-size 2G --cloud --empty --fake-hypervisor --fake-vcpus 256 --fake-memory 256G")
        site.add_images(cluster.conf)
        return cls(cluster, site)

    def admin(self) -> Login:
        return Login.administrator(self.cluster.dir)

    def start(self, words: str) -> subprocess.Popen[str]:
        """Starts `loligo import`."""
        line = [LOLIGO, "import", "--openrc", self.cluster.dir / "openrc", *words.split()]
        return subprocess.Popen(line, cwd=self.site.folder, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def run(self, words: str, code: int = 0) -> str:
        process = self.start(words)
        printed, _ = process.communicate(timeout=LIMIT_SECONDS)
        assert process.returncode == code, f"import {words}: {printed[-4000:]}"
        return printed
