"""A cloud's operator, who connects a company's directory with the examples of the guide."""

import copy
import json
import re
import tomllib
from pathlib import Path
from typing import Any

from harness import process
from harness.built import LOLIGO, ROOT
from harness.cloud import Json, Login
from harness.directories import PASSWORD
from harness.process import Word

V3 = "/identity/v3"
EXAMPLES = re.findall(r"```toml\n(\[ldap.*?)```", (ROOT / "docs/cloud/directory.md").read_text(), re.DOTALL)
ACTIVE_DIRECTORY, OPENLDAP = (tomllib.loads(example)["ldap"]["corp"] for example in EXAMPLES)
# slapd's people have a lock in this attribute.
LOCK = {"user_enabled_attribute": "employeeType", "user_enabled_invert": True, "user_enabled_default": False}


class Operator:
    """`folder` is that of `loligo up`. Methods work on the domain `corp`, unless they are given another."""

    def __init__(self, folder: Path, scratch: Path, corp: str = "corp") -> None:
        self.folder = folder
        self.scratch = scratch
        self.corp = corp
        self.admin = Login.administrator(folder)
        self.rc = self.admin.openrc

    def loligo(self, *words: Word, code: int = 0) -> str:
        return process.refused(code, "", LOLIGO, *words)

    def directory(self, *words: Word, code: int = 0) -> str:
        return self.loligo("cloud", "directory", *words, "--dir", self.folder, code=code)

    def apply(self, options: Json, domain: str = "", code: int = 0) -> str:
        """An option whose value is None is left out."""
        lines = [f"{key} = {value}\n" for key, value in options.items() if value is not None]
        (self.scratch / "ldap.conf").write_text("[identity]\ndriver = ldap\n\n[ldap]\n" + "".join(lines))
        return self.directory("apply", domain or self.corp, self.scratch / "ldap.conf", code=code)

    def get(self, path: str) -> Json:
        return self.admin.ok("GET", V3 + path)

    def domain(self, name: str = "") -> str:
        """Its id."""
        return self.get(f"/domains?name={name or self.corp}")["domains"][0]["id"]

    def all(self, kind: str, domain: str = "") -> dict[str, Json]:
        """Users or groups by their names."""
        return {found["name"]: found for found in self.get(f"/{kind}?domain_id={self.domain(domain)}")[kind]}

    def members(self, group: str, domain: str = "") -> list[str]:
        users = self.get(f"/groups/{self.all('groups', domain)[group]['id']}/users")["users"]
        return sorted(user["name"] for user in users)

    def project_for(self, group: str, name: str = "shop") -> str:
        """Makes a project in which a group is `member`, and returns its id."""
        project = self.admin.ok("POST", f"{V3}/projects", {"project": {"name": name}})["project"]["id"]
        role = self.get("/roles?name=member")["roles"][0]["id"]
        self.admin.ok("PUT", f"{V3}/projects/{project}/groups/{self.all('groups')[group]['id']}/roles/{role}")
        return project

    def client(self) -> Login:
        """One without a token."""
        client = copy.copy(self.admin)
        client.token = ""
        return client

    def authenticate(self, method: str, fields: Json, scope: Json | None = None, address: str = "") -> tuple[int, Login]:
        """The status of the login, and a client with its token and its user's id."""
        auth = {"identity": {"methods": [method], method: fields}}
        if scope:
            auth["scope"] = scope

        client = self.client()
        client.address = address or client.address
        status, answer = client.ask("POST", f"{V3}/auth/tokens", {"auth": auth})
        client.user = answer["token"]["user"]["id"] if status == 201 else ""
        return status, client

    def log_in(
        self, name: str, password: str = PASSWORD, project: str = "", domain: str = "", address: str = ""
    ) -> tuple[int, Login]:
        user = {"name": name, "domain": {"name": domain or self.corp}, "password": password}
        scope = {"project": {"id": project}} if project else None
        return self.authenticate("password", {"user": user}, scope, address)

    def status(self, *arguments: str, **named: str) -> int:
        """The status of `log_in`."""
        return self.log_in(*arguments, **named)[0]

    def health(self) -> str:
        checks = self.admin.ok("GET", "/compute/operator/health")["checks"]
        return " ".join(check["message"] for check in checks if check["code"] == "CLOUD_DIRECTORY_DOWN")

    def openstack(self, line: str, user: str = "", code: int = 0) -> Any:
        """Runs stock's client as the administrator, or as a user of the directory in the project `shop`."""
        login = {"OS_USERNAME": user, "OS_PASSWORD": PASSWORD, "OS_USER_DOMAIN_NAME": self.corp, "OS_PROJECT_NAME": "shop"}
        environment = self.rc | login if user else self.rc
        if line.endswith("-f json"):
            return json.loads(process.run(f"openstack {line}", env=environment))

        return process.refused(code, "", f"openstack {line}", env=environment)
