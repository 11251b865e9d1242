"""A cloud by plain HTTP, for tests that need no stock client: that takes a second for each command."""

import http.client
import json
import re
import time
import urllib.parse

IMAGES = "/image/v2/images"
# The longest wait for anything. It only ends a test that hangs.
LIMIT = 120


def openrc(folder):
    with open(f"{folder}/openrc") as f:
        return {key: value.strip("'") for key, value in re.findall(r"^export (\w+)=(.*)$", f.read(), re.M)}


def same(a, b):
    assert a == b, f"FAILED: {a!r:.2000} is not {b!r:.2000}"


def wait(what, look, wanted, limit=LIMIT):
    """Asks until `look` answers `wanted`."""
    end = time.monotonic() + limit
    while (seen := look()) != wanted:
        assert time.monotonic() < end, f"FAILED: {what} is {seen}, not {wanted}"
        time.sleep(0.05)


def peak_mib(pid_file):
    """The most memory that a process has had."""
    with open(pid_file) as f, open(f"/proc/{int(f.read())}/status") as status:
        return int(re.search(r"VmHWM:\s*(\d+)", status.read())[1]) >> 10


class Cloud:
    """The administrator of the cloud whose openrc lies in a folder."""

    def __init__(self, folder):
        rc = openrc(folder)
        self.address, self.token = urllib.parse.urlparse(rc["OS_AUTH_URL"]).netloc, ""
        domain = {"name": "Default"}
        user = {"name": rc["OS_USERNAME"], "password": rc["OS_PASSWORD"], "domain": domain}
        scope = {"project": {"name": rc["OS_PROJECT_NAME"], "domain": domain}}
        login = {"auth": {"identity": {"methods": ["password"], "password": {"user": user}}, "scope": scope}}
        self.project = self.ok("POST", "/identity/v3/auth/tokens", login)["token"]["project"]["id"]
        self.paths = {kind: f"/volume/v3/{self.project}/{kind}s" for kind in ["volume", "snapshot", "backup"]}
        self.paths.update(image=IMAGES, server="/compute/v2.1/servers")

    def ask(self, method, path, body=None, headers=()):
        """Status and body of the answer. A dict is sent as JSON, all else as a file."""
        head = {"x-auth-token": self.token, "content-type": "application/octet-stream", **dict(headers)}
        if body is None or isinstance(body, dict):
            body, head["content-type"] = body and json.dumps(body).encode(), "application/json"
        connection = http.client.HTTPConnection(self.address, timeout=LIMIT)
        try:
            connection.request(method, path, body, head)
            answer = connection.getresponse()
            self.token = answer.getheader("x-subject-token", self.token)
            said = answer.read()
            return answer.status, json.loads(said) if said and "json" in answer.getheader("content-type", "") else said
        finally:
            connection.close()

    def ok(self, method, path, body=None):
        status, said = self.ask(method, path, body)
        assert status < 300, f"FAILED: {method} {path}: {status} {said}"
        return said

    def all(self, kind):
        return self.ok("GET", self.paths[kind] + ("?limit=1000" if kind == "image" else "/detail"))[kind + "s"]

    def find(self, kind, name):
        """The thing with this name or id. Without one its status is `gone`."""
        found = [thing for thing in self.all(kind) if name in (thing["name"], thing["id"])]
        assert len(found) < 2, f"FAILED: {kind} {name} is there twice"
        return found[0] if found else {"status": "gone"}

    def until(self, kind, name, status):
        """Waits until a thing rests in a status, and gives the thing."""

        def look():
            thing = self.find(kind, name)
            is_error = thing["status"].lower().startswith("error")
            assert not is_error or status in (thing["status"], "gone"), f"FAILED: {kind} {name} is not {status}: {thing}"
            return thing.get("OS-EXT-STS:task_state") or thing["status"]

        wait(f"{kind} {name}", look, status)
        return self.find(kind, name)
