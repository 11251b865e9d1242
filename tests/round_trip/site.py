"""A cloud with a steward and a store. It gains S3 and files when a trip asks for them."""

import urllib.parse
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import rados

from differential.cloud import facts
from differential.cloud.templates import FILE
from differential.engine.calls import Answer, Call, Names
from differential.engine.sides import Side
from differential.s3.servers import loligo_side
from differential.s3.stores import Loligo
from harness.backups import Store, User
from harness.cloud import IMAGES, Json
from harness.cluster import Cluster, read_exports
from harness.file_system import Mounts
from harness.wait import wait_for

PREFIXES = {"image": "/image/v2", "network": "/network/v2.0", "compute": "/compute/v2.1", "volume": "/volume/v3/{}"}
PREFIXES["identity"] = "/identity/v3"
VERSIONS = {"compute": "2.96", "volume": "3.70"}
STORE = "trips"
SMALL = "--osds 1 --osd-size 16G"
IMAGE = bytes(range(256)) * 2
ISO = (bytes(16 * 2048) + b"\1CD001\1").ljust(1 << 16, b"\0")
# The statuses that end by themselves.
PASSING = {"creating", "deleting", "downloading", "extending", "reverting", "BUILD"}
# The second number of the addresses of the operator's shared network.
OFFICE_NET = 3


class Site(Side):
    def __init__(self, cluster: Cluster, folder: Path) -> None:
        cluster.up(SMALL)
        cluster.configure_cloud("[identity]\npassword_hash_rounds = 4")
        cluster.up("--cloud --empty --fake-hypervisor --fake-vcpus 1000 --fake-memory 800G --steward")

        self.connect(cluster)
        self.folder = folder
        self.admin = User.administrator(cluster.dir)
        self.users: dict[str, User] = {"admin": self.admin}
        self.worlds = 0
        self.shared = self.make_shared()

        self.store = Store(folder / "store", folder / "key")
        self.store.backup("store add", STORE)
        self.admin.await_steward()

    def connect(self, cluster: Cluster) -> None:
        """To its first cluster, or to one that it is restored into."""
        self.cluster = cluster
        self.rados = rados.Rados(conffile=str(cluster.conf))
        self.rados.connect()
        self.mounts = Mounts(cluster.dir)
        self.s3: Loligo | None = None

    def log_in_again(self) -> None:
        """At the restored cloud, which has another address, and another password for `admin`."""
        self.admin = User.administrator(self.cluster.dir)
        address = {"OS_AUTH_URL": read_exports(self.cluster.dir / "openrc")["OS_AUTH_URL"]}
        members = {caller: User(user.openrc | address) for caller, user in self.users.items() if caller != "admin"}
        self.users = {"admin": self.admin} | members

    def unmount(self) -> None:
        self.mounts.close()

    def close(self) -> None:
        self.unmount()
        self.rados.shutdown()

    @property
    def gateway(self) -> Loligo:
        if not self.s3:
            if not (self.cluster.dir / "s3rc").exists():
                self.cluster.up("--s3")
            self.s3 = loligo_side(self.cluster, self.admin)
        return self.s3

    @property
    def files(self) -> Path:
        """The root of the file system, in a mount of stock's client."""
        if not self.mounts.clients:
            if not any(daemon.startswith("mds.") for daemon in self.cluster.daemons()):
                self.cluster.up("--fs")
            self.mounts.mount("files")
        return next(iter(self.mounts.clients))

    def next_number(self) -> int:
        self.worlds += 1
        return self.worlds

    def request(self, caller: str, service: str, method: str, path: str, body: Any = None, **headers: str) -> tuple[int, Any]:
        user = self.users[caller]
        if service in VERSIONS:
            headers.setdefault("openstack-api-version", f"{service} {VERSIONS[service]}")
        return user.ask(method, PREFIXES[service].format(user.project) + path, body, headers)

    def ask(self, service: str, method: str, path: str, body: Any = None, caller: str = "admin") -> Any:
        """It must succeed."""
        status, content = self.request(caller, service, method, path, body)
        assert status < 300, f"{method} {path}: {status} {content}"
        return content

    def create(self, service: str, path: str, key: str, caller: str = "admin", **fields: Any) -> str:
        return self.ask(service, "POST", path, {key: fields}, caller)[key]["id"]

    def as_agent(self, method: str, path: str, body: Any = None) -> Any:
        """A call of the only host, with the secret that `up` has given it."""
        headers = {"x-auth-token": (self.cluster.dir / "agent/secret").read_text().strip(), "x-loligo-format-level": "65535"}
        return self.admin.ok(method, f"/compute/agents/{self.shared['host']}/{path}", body, headers)

    def make_shared(self) -> dict[str, str]:
        """What the operator offers to all projects."""
        names = {}
        for name, size in [
            ("small", {"vcpus": 1, "ram": 128, "disk": 1}),
            ("large", {"vcpus": 2, "ram": 256, "disk": 2}),
            ("with_disks", {"vcpus": 1, "ram": 128, "disk": 1, "swap": 16, "OS-FLV-EXT-DATA:ephemeral": 1}),
        ]:
            names[f"{name}.id"] = self.create("compute", "/flavors", "flavor", name=name, **size)

        image = {"name": "base", "visibility": "public", "disk_format": "raw", "container_format": "bare"}
        names["base.id"] = self.admin.ok("POST", IMAGES, image)["id"]
        self.admin.ok("PUT", f"{IMAGES}/{names['base.id']}/file", IMAGE)

        names["public"] = self.create("network", "/networks", "network", name="public", **{"router:external": True})
        self.create("network", "/subnets", "subnet", network_id=names["public"], cidr="10.0.0.0/20", ip_version=4)
        names["office.id"] = self.create("network", "/networks", "network", name="office", shared=True)
        subnet = {"network_id": names["office.id"], "cidr": f"10.{OFFICE_NET}.0.0/20", "ip_version": 4}
        names["office_subnet.id"] = self.create("network", "/subnets", "subnet", **subnet)
        names["limited.id"] = self.create("network", "/qos/policies", "policy", name="limited", shared=True)

        names["secret.id"] = self.create("volume", "/types", "volume_type", name="secret")
        encryption = {"encryption": {"provider": "luks", "control_location": "front-end"}}
        self.ask("volume", "POST", f"/types/{names['secret.id']}/encryption", encryption)

        [hypervisor] = self.ask("compute", "GET", "/os-hypervisors/detail")["hypervisors"]
        return names | {"host": hypervisor["service"]["host"], "admin.id": self.admin.user}

    def begin(self) -> Mapping[str, str]:
        """Each seed gets two new projects."""
        number = self.next_number()
        names = dict(self.shared)

        for net, project in enumerate("ab", start=1):
            caller = f"member_{project}"
            user = self.users[caller] = self.admin.add_user(f"{caller}-{number}", f"{project}-{number}")
            network = self.create("network", "/networks", "network", caller, name=f"network_{project}")
            subnet = self.create(
                "network", "/subnets", "subnet", caller, network_id=network, cidr=f"10.{net}.0.0/20", ip_version=4
            )
            [group] = self.ask("network", "GET", "/security-groups", caller=caller)["security_groups"]
            names |= {f"{project}.id": user.project, f"{caller}.id": user.user, f"network_{project}.id": network}
            names |= {f"subnet_{project}.id": subnet, f"security_group_{project}.id": group["id"]}

        # Floating IPs need it.
        router = self.create("network", "/routers", "router", "member_a", external_gateway_info={"network_id": names["public"]})
        self.ask("network", "PUT", f"/routers/{router}/add_router_interface", {"subnet_id": names["subnet_a.id"]})
        return names

    def send(self, call: Call, names: Names) -> Answer:
        service, method = call.operation.split()[:2]
        query = urllib.parse.urlencode(call.arguments.get("query", {}), True)
        path = call.arguments["path"].replace(facts.NUMBER, "") + (f"?{query}" if query else "")
        headers = {name.lower(): value for name, value in call.arguments.get("headers", {}).items()}

        body = call.arguments.get("body")
        if body == FILE:
            body = ISO if self.ask(service, "GET", path.removesuffix("/file"))["disk_format"] == "iso" else IMAGE

        status, content = self.request(call.caller, service, method, path, body, **headers)
        if status >= 300:
            assert status < 500 or status == 501, f"{call}: {status} {content}"
            return Answer(str(status))

        if method != "GET" and service in VERSIONS:
            self.settle()
        if method == "DELETE" and "/os-interface/" in path:
            wait_for("the card to go", self.leaving_cards, [])
        return Answer(str(status), results=facts.results(content) if call.result else {})

    def servers(self) -> list[Json]:
        return self.ask("compute", "GET", "/servers/detail?all_tenants=1")["servers"]

    def volumes(self) -> list[Json]:
        return self.ask("volume", "GET", "/volumes/detail?all_tenants=1")["volumes"]

    def ports(self) -> list[Json]:
        """Those of the seed's projects and of the administrator's."""
        projects = "&".join(f"project_id={user.project}" for user in self.users.values())
        return self.ask("network", "GET", f"/ports?{projects}")["ports"]

    def leaving_cards(self) -> list[str]:
        """No API shows them. A suspended guest keeps its card until it is resumed."""
        servers = [server for server in self.as_agent("GET", "state")["servers"] if not server.get("is_suspended")]
        return [port["id"] for server in servers for port in server["ports"] if port["leaves"]]

    def settle(self) -> None:
        def busy() -> list[str]:
            servers = self.servers()
            # A suspended guest gets or loses a disk when it is resumed.
            is_suspended = any(server["status"] == "SUSPENDED" for server in servers)
            passing = PASSING if is_suspended else PASSING | {"attaching", "detaching"}

            states = [(thing, thing.get("OS-EXT-STS:task_state")) for thing in servers + self.volumes()]
            return [
                f"{thing['name']} is {task or thing['status']}" for thing, task in states if task or thing["status"] in passing
            ]

        wait_for("the cloud's work to end", busy, [])

    def await_checked_guests(self) -> None:
        """A restored cloud holds each guest back until its disks are known to be closed."""

        def held_back() -> list[str]:
            return [server["id"] for server in self.as_agent("GET", "state")["servers"] if server.get("awaits_turn")]

        wait_for("the check of the guests", held_back, [])

    def end(self) -> None:
        for server in self.servers():
            self.request("admin", "compute", "DELETE", f"/servers/{server['id']}")
        self.settle()

        for volume in self.volumes():
            self.request("admin", "volume", "DELETE", f"/volumes/{volume['id']}?cascade=true")
        for router in self.ask("network", "GET", "/routers")["routers"]:
            self.ask("network", "PUT", f"/routers/{router['id']}", {"router": {"admin_state_up": False}})
        self.settle()
