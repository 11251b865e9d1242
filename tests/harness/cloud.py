"""A login at a cloud, by plain HTTP and by stock's `openstack`."""

import contextlib
import functools
import http.client
import io
import json
import multiprocessing
import os
import ssl
import urllib.parse
from collections.abc import Mapping
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from typing import Any
from unittest import mock

from harness.cluster import read_exports
from harness.process import Word, arguments
from harness.wait import LIMIT_SECONDS, wait_for

Json = dict[str, Any]

IMAGES = "/image/v2/images"


def run_openstack(words: list[str], openrc: Mapping[str, str]) -> tuple[Any, str]:
    """The exit code of stock's client, and all that it prints. It runs in this process."""
    from openstackclient import shell

    printed = io.StringIO()
    with mock.patch.dict(os.environ, openrc), contextlib.redirect_stdout(printed), contextlib.redirect_stderr(printed):
        try:
            code = shell.main(words)
        except SystemExit as end:
            code = end.code

    return code, printed.getvalue()


@functools.cache
def load_openstack() -> None:
    """Loads the client's plugins once, which takes a second."""
    run_openstack(["module", "list"], {})


class Login:
    """A user with a token for a project. Resources are of the kinds in `paths`."""

    def __init__(self, openrc: Mapping[str, str]) -> None:
        self.openrc = dict(openrc)
        self.address = urllib.parse.urlparse(openrc["OS_AUTH_URL"]).netloc
        self.token = ""

        domain = {"name": "Default"}
        user = {"name": openrc["OS_USERNAME"], "password": openrc["OS_PASSWORD"], "domain": domain}
        identity = {"methods": ["password"], "password": {"user": user}}
        scope = {"project": {"name": openrc["OS_PROJECT_NAME"], "domain": domain}}
        token = self.ok("POST", "/identity/v3/auth/tokens", {"auth": {"identity": identity, "scope": scope}})["token"]

        self.user = token["user"]["id"]
        self.project = token["project"]["id"]
        self.paths = {kind: f"/volume/v3/{self.project}/{kind}s" for kind in ["volume", "snapshot", "backup"]}
        self.paths.update(image=IMAGES, server="/compute/v2.1/servers")

    @classmethod
    def administrator(cls, folder: Path) -> "Login":
        """By the `openrc` in a folder."""
        return cls(read_exports(folder / "openrc"))

    def new_member(self, name: str, role: str = "member") -> "Login":
        """Makes a project and a user of this name, and logs in as that user."""
        password = f"the password of {name}"
        project = self.ok("POST", "/identity/v3/projects", {"project": {"name": name}})["project"]
        user = self.ok("POST", "/identity/v3/users", {"user": {"name": name, "password": password}})["user"]
        [granted] = self.ok("GET", f"/identity/v3/roles?name={role}")["roles"]
        self.ok("PUT", f"/identity/v3/projects/{project['id']}/users/{user['id']}/roles/{granted['id']}")

        return Login(self.openrc | {"OS_USERNAME": name, "OS_PASSWORD": password, "OS_PROJECT_NAME": name})

    def connect(self) -> http.client.HTTPConnection:
        if "OS_CACERT" not in self.openrc:
            return http.client.HTTPConnection(self.address, timeout=LIMIT_SECONDS)

        tls = ssl.create_default_context(cafile=self.openrc["OS_CACERT"])
        # The default of Python 3.13.
        tls.verify_flags |= ssl.VERIFY_X509_STRICT
        return http.client.HTTPSConnection(self.address, context=tls, timeout=LIMIT_SECONDS)

    def ask(self, method: str, path: str, body: Any = None, headers: Mapping[str, str] | None = None) -> tuple[int, Any]:
        """The status and body of the answer. A dict is sent as JSON, and all else as a file."""
        is_json = body is None or isinstance(body, dict)
        head = {"x-auth-token": self.token, "content-type": "application/json" if is_json else "application/octet-stream"}
        head.update(headers or {})
        if isinstance(body, dict):
            body = json.dumps(body).encode()

        with contextlib.closing(self.connect()) as connection:
            connection.request(method, path, body, head)
            answer = connection.getresponse()
            content = answer.read()

        self.token = self.token or answer.getheader("x-subject-token", "")
        if content and "json" in answer.getheader("content-type", ""):
            return answer.status, json.loads(content)

        return answer.status, content

    def ok(self, method: str, path: str, body: Any = None, headers: Mapping[str, str] | None = None) -> Any:
        status, content = self.ask(method, path, body, headers)
        assert status < 300, f"{method} {path}: {content}"
        return content

    def all(self, kind: str) -> list[Json]:
        query = "?limit=1000" if kind == "image" else "/detail"
        return self.ok("GET", self.paths[kind] + query)[f"{kind}s"]

    def find(self, kind: str, name: str) -> Json:
        """The resource with this name or id. Without one, its status is `gone`."""
        found = [resource for resource in self.all(kind) if name in (resource["name"], resource["id"])]
        assert len(found) < 2, f"{kind} {name} is there twice"
        return found[0] if found else {"status": "gone"}

    def until(self, kind: str, name: str, status: str) -> Json:
        """Waits until a resource rests in a status, and returns it."""

        def look() -> str:
            resource = self.find(kind, name)
            is_error = resource["status"].lower().startswith("error")
            assert not is_error or status in (resource["status"], "gone"), f"{kind} {name} is not {status}: {resource}"
            return resource.get("OS-EXT-STS:task_state") or resource["status"]

        wait_for(f"{kind} {name} to be {status}", look, status)
        return self.find(kind, name)

    def openstack(self, *words: Word) -> str:
        """What a command of stock's client prints. It must succeed."""
        load_openstack()

        # In a copy of this process, because the client keeps the cloud and the token of its first command.
        with ProcessPoolExecutor(1, multiprocessing.get_context("fork")) as copy:
            code, printed = copy.submit(run_openstack, arguments(*words), self.openrc).result()

        assert not code, f"openstack {words}: {printed}"
        return printed

    def openstack_json(self, *words: Word) -> Any:
        return json.loads(self.openstack(*words, "-f", "json"))
