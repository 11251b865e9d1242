"""The two clouds, each of which returns to the same world before a sequence."""

import contextlib
import functools
import http.client
import json
import re
import shutil
import time
import urllib.parse
from abc import abstractmethod
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from differential.cloud import facts, world
from differential.cloud.templates import FILE
from differential.cloud.zed import Zed, settings
from differential.engine.calls import Answer, Call, Names
from differential.engine.sides import Side, SpoiltByChance
from harness.cluster import Cluster, read_exports
from harness.wait import LIMIT_SECONDS, wait_for

# The newest that both have.
VERSIONS = {"compute": "2.93", "volume": "3.70", "placement": "1.36"}
PREFIXES = {"identity": "/v3", "image": "/v2", "network": "/v2.0", "compute": "/v2.1", "volume": "/v3/{}", "placement": ""}
# A path that starts so is not below the prefix.
ROOT = "/^"
# Nova's `power_state` of a stopped guest, which a suspended one has here, too.
SHUT_DOWN = 4


@dataclass
class Response:
    status: int
    headers: http.client.HTTPMessage
    body: Any


@dataclass
class Session:
    token: str
    user: str
    project: str


def is_page_by_chance(call: Call) -> bool:
    """An administrator sees several groups called `default`, so random ids decide what follows one of them."""
    is_behind_default = any(re.fullmatch(r"marker=@\{security_group_[ab]\.id\}", trait) for trait in call.traits)
    return call.caller == "admin" and is_behind_default


class Cloud(Side):
    """What both sides do alike."""

    def __init__(self, urls: Mapping[str, str], password: str) -> None:
        self.urls = urls
        self.password = password
        self.sessions: dict[str, Session] = {}
        self.given: dict[str, str] = {}

    def request(self, session: Session | None, service: str, method: str, path: str, body=None, headers=None) -> Response:
        url = urllib.parse.urlparse(self.urls[service])
        prefix = "" if path.startswith(ROOT) else PREFIXES[service].format(session and session.project)
        head = {"Accept": "application/json"}
        if session:
            head["X-Auth-Token"] = session.token
        if service in VERSIONS:
            head["OpenStack-API-Version"] = f"{service} {VERSIONS[service]}"
        if body is not None:
            head["Content-Type"] = "application/octet-stream" if isinstance(body, bytes) else "application/json"
            body = body if isinstance(body, bytes) else json.dumps(body).encode()

        with contextlib.closing(http.client.HTTPConnection(url.netloc, timeout=LIMIT_SECONDS)) as connection:
            connection.request(method, url.path + prefix + path.replace(ROOT, "/"), body, head | dict(headers or {}))
            answer = connection.getresponse()
            content = answer.read()

        is_json = content and "json" in answer.getheader("Content-Type", "")
        return Response(answer.status, answer.headers, json.loads(content) if is_json else content)

    def ask(self, service: str, method: str, path: str, body: Any = None, caller: str = "admin") -> Any:
        """It must succeed."""
        if caller not in self.sessions:
            self.log_in(caller)

        response = self.request(self.sessions[caller], service, method, path, body)
        assert response.status < 300, f"{method} {path}: {response.status} {response.body}"
        return response.body

    def log_in(self, user: str) -> None:
        password = self.password if user == "admin" else world.PASSWORD
        project = "admin" if user == "admin" else world.USERS[user][1]
        domain = {"id": "default"}
        identity = {"methods": ["password"], "password": {"user": {"name": user, "password": password, "domain": domain}}}
        body = {"auth": {"identity": identity, "scope": {"project": {"name": project, "domain": domain}}}}
        response = self.request(None, "identity", "POST", "/auth/tokens", body)
        assert response.status == 201, f"the login of {user}: {response.body}"

        token = response.body["token"]
        self.sessions[user] = Session(response.headers["X-Subject-Token"], token["user"]["id"], token["project"]["id"])

    def make_world(self) -> dict[str, str]:
        self.log_in("admin")
        admin = self.sessions["admin"]
        return world.make(self.ask) | {"admin.id": admin.user, "admin_project.id": admin.project}

    def begin(self) -> Mapping[str, str]:
        self.restore()
        # A token that a sequence has revoked is valid again.
        for user in {"admin", *world.USERS} - self.sessions.keys():
            self.log_in(user)

        # `default` is also a word.
        return {name: value for name, value in self.given.items() if name != "default.id"}

    def absent(self, name: str) -> str:
        return self.given.get(name) or super().absent(name)

    def end(self) -> None:
        pass

    def send(self, call: Call, names: Names) -> Answer:
        service, method = call.operation.split()[:2]
        query = call.arguments.get("query", {})
        path = call.arguments["path"].replace(facts.NUMBER, "") + (f"?{urllib.parse.urlencode(query, True)}" if query else "")
        body = world.IMAGE if call.arguments.get("body") == FILE else call.arguments.get("body")
        headers = dict(call.arguments.get("headers", {}))
        if "version" in call.arguments:
            headers["OpenStack-API-Version"] = f"{service} {call.arguments['version']}"

        self.prepare(call)
        response = self.request(self.sessions[call.caller], service, method, path, body, headers)
        if response.status < 300:
            self.settle(call)
        if response.status >= 400:
            return Answer(str(response.status), {facts.ERROR: facts.error_text(response.body)})

        results = facts.results(response.body) if call.result else {}
        if call.result and "X-Subject-Token" in response.headers:
            results = {"id": response.headers["X-Subject-Token"]}
        # Its own facts already need the name of what the call has made.
        for part, value in results.items():
            names.bind(f"{call.result}.{part}", value)

        is_ordered = any(key.startswith("sort") for key in query)
        # What a cloud tells about its own software and machines is its own.
        is_compared = not isinstance(response.body, bytes) and "about" not in call.traits and not is_page_by_chance(call)
        found = facts.of_body(response.body, names, is_ordered) if is_compared else {}
        if call.operation.endswith("/file"):
            found["length"] = str(len(response.body))
        # The root's 300 is a success, too.
        return Answer("200 choices" if response.status == 300 else str(response.status), found, results)

    def mask(self, fact: str, value: str) -> str:
        """`facts` has done that, because it sorts lists by their masked values."""
        return value

    @abstractmethod
    def restore(self) -> None:
        """Returns to the world."""

    def prepare(self, call: Call) -> None:
        """Comes before each call."""

    def settle(self, call: Call) -> None:
        """Waits for what a call has begun."""


class Stock(Cloud):
    def __init__(self, zed: Zed) -> None:
        kinds = {"identity": "keystone", "image": "glance", "network": "neutron", "compute": "nova", "volume": "cinder"}
        urls = {kind: settings.url(service) for kind, service in (kinds | {"placement": "placement"}).items()}
        super().__init__(urls, settings.PASSWORD)
        self.zed = zed
        self.revoked_at = 0.0

        file = zed.dir / "world.json"
        if not file.exists():
            given = self.make_world()
            zed.keep()
            file.write_text(json.dumps(given))
        self.given = json.loads(file.read_text())

    def restore(self) -> None:
        self.zed.restore()
        self.revoked_at = 0.0
        self.forget_leaver()

    def forget_leaver(self) -> None:
        """It is the only caller whose rights change."""
        if "leaver" in self.sessions:
            self.zed.forget_token(self.sessions["leaver"].token)

    def prepare(self, call: Call) -> None:
        if call.operation.startswith("identity POST /auth/tokens"):
            # Keystone's revocations count in whole seconds, and so would hit a later token, too.
            time.sleep(max(0, int(self.revoked_at) + 1.05 - time.time()))
        if "/os-simple-tenant-usage" in call.operation:
            # Nova leaves out the servers that were launched in this second.
            time.sleep(1)

    def settle(self, call: Call) -> None:
        if call.operation.startswith(("identity DELETE", "identity PATCH", "identity POST /users/")):
            self.revoked_at = time.time()
            self.forget_leaver()


class Loligo(Cloud):
    # What a cloud's state lies in. The images of earlier sequences stay in RBD, where they disturb nothing.
    STATE = ["cloud/store.db", "agent"]
    DAEMONS = ["cloud", "agent"]
    # The statuses that end by themselves. No deck resets a thing to one of them.
    PASSING = {
        *("creating", "deleting", "downloading", "uploading", "extending", "retyping", "reverting", "updating"),
        *("backing-up", "restoring-backup", "restoring", "importing", "saving", "unmanaging", "BUILD"),
    }
    # The lists that can have such things, once a sequence has had one of these operations.
    LISTS = {
        ("compute", "servers"): "/servers|volumes_boot",
        ("volume", "volumes"): "volume|POST /servers$",
        ("volume", "snapshots"): "snapshot|createImage",
        ("volume", "backups"): "/backups",
        ("volume", "groups"): "/groups",
        ("volume", "group_snapshots"): "/group_snapshots",
        ("image", "images"): "/import|upload_image|createImage|createBackup",
    }

    def __init__(self, cluster: Cluster) -> None:
        cluster.up("--osds 1 --osd-size 16G --no-steward")
        cluster.configure_cloud("[identity]\npassword_hash_rounds = 4")
        cluster.up("--cloud --empty --fake-hypervisor --fake-vcpus 1000 --fake-memory 800G")

        openrc = read_exports(cluster.dir / "openrc")
        root = openrc["OS_AUTH_URL"].removesuffix("/identity/v3")
        super().__init__({service: f"{root}/{service}" for service in PREFIXES}, openrc["OS_PASSWORD"])
        self.cluster = cluster
        self.given = self.make_world()
        # Stock has this project for its services, and inherited roles reach it.
        self.ask("identity", "POST", "/projects", {"project": {"name": "service"}})
        self.held: set[str] = set()
        self.suspended: set[str] = set()
        self.lists: set[tuple[str, str]] = set()
        # The addresses that the sequence has named so far.
        self.chosen: set[str] = set()

        cluster.kill(*self.DAEMONS)
        for folder in self.STATE:
            shutil.copytree(cluster.dir / folder, cluster.dir / "kept" / folder, ignore=shutil.ignore_patterns("*.asok"))
        cluster.up()

    def restore(self) -> None:
        self.cluster.kill(*self.DAEMONS)
        for folder in self.STATE:
            shutil.rmtree(self.cluster.dir / folder)
            shutil.copytree(self.cluster.dir / "kept" / folder, self.cluster.dir / folder)
        self.cluster.up()
        self.held = set()
        self.suspended = set()
        self.lists = set()
        self.chosen = set()

    def send(self, call: Call, names: Names) -> Answer:
        """Stock allocates addresses near the start of a pool. Ours may fall on those that the decks choose."""
        new = set(facts.CHOSEN.findall(str(call.arguments))) - self.chosen
        if new and (taken := new & self.addresses()):
            raise SpoiltByChance(f"{taken} were allocated")
        self.chosen |= new

        answer = super().send(call, names)
        shown = {value for fact, value in answer.facts.items() if facts.ADDRESS_FIELDS.fullmatch(fact)}
        if taken := set(filter(facts.CHOSEN.fullmatch, shown)) - self.chosen:
            raise SpoiltByChance(f"{taken} were allocated")
        return answer

    def addresses(self) -> set[str]:
        ports = self.ask("network", "GET", "/ports?fields=fixed_ips")["ports"]
        return {fixed["ip_address"] for port in ports for fixed in port["fixed_ips"]}

    def settle(self, call: Call) -> None:
        service, method = call.operation.split()[:2]
        if method == "GET" or service not in ("volume", "compute", "image"):
            return

        if (
            method == "DELETE"
            and "/os-interface/" in call.operation
            and call.arguments["path"].split("/")[2] not in self.suspended
        ):
            ask = functools.partial(self.request, self.sessions["admin"], service, "GET", call.arguments["path"])
            wait_for("the host to give up the port", lambda: ask().status, 404)

        if call.operation.endswith(" confirmResize"):
            # It has no `task_state`.
            server = call.arguments["path"].removesuffix("/action")
            wait_for(
                "the end of the resize", lambda: self.ask(service, "GET", server)["server"]["status"] == "VERIFY_RESIZE", False
            )

        self.lists |= {path for path, cause in self.LISTS.items() if re.search(cause, call.operation)}
        wait_for(f"the end of {call.operation}", lambda: self.busy(service == "compute"), [])

    def things(self) -> list[dict[str, Any]]:
        things = []
        for service, kind in sorted(self.lists):
            path = "/images?visibility=all&limit=1000" if service == "image" else f"/{kind}/detail?all_tenants=1"
            # An image is `uploading` until somebody imports it.
            things += [
                thing for thing in self.ask(service, "GET", path)[kind] if (kind, thing["status"]) != ("images", "uploading")
            ]
        return things

    def volumes_of_suspended(self, things: list[dict[str, Any]]) -> set[str]:
        """Such a guest takes or gives up a device only when it runs again, also if its state was reset."""
        volumes = set()
        for server in (thing for thing in things if "OS-EXT-STS:power_state" in thing):
            if server["status"] == "SUSPENDED":
                self.suspended.add(server["id"])
            elif server["OS-EXT-STS:power_state"] != SHUT_DOWN:
                self.suspended.discard(server["id"])

            if server["id"] in self.suspended:
                volumes |= {volume["id"] for volume in server["os-extended-volumes:volumes_attached"]}
        return volumes

    def busy(self, is_of_compute: bool) -> list[str]:
        things = self.things()
        busy = [thing for thing in things if thing["status"] in self.PASSING or thing.get("OS-EXT-STS:task_state")]
        held = [thing for thing in things if thing["status"] in ("attaching", "detaching")]
        of_suspended = self.volumes_of_suspended(things)
        if is_of_compute:
            # A client that has begun to attach a volume by itself must also go on by itself.
            waiting = self.held | of_suspended
            busy += [volume for volume in held if volume["id"] not in waiting]
        if busy:
            return [f"{thing['name']} is {thing.get('OS-EXT-STS:task_state') or thing['status']}" for thing in busy]

        # Work can pass from one list to another between their requests, as from a server to its volume.
        if len(self.lists) > 1 and self.things() != things:
            return ["the lists have changed while they were read"]

        # The call that resumes a guest must wait for its volumes.
        self.held = {volume["id"] for volume in held} - of_suspended
        return []
