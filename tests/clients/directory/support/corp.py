"""A cloud's operator, who connects the domain `corp` with the examples of the guide."""

import json
import os
import re
import subprocess
import tomllib
from pathlib import Path

from directories import PASSWORD
from o_http import Cloud, openrc

GUIDE = Path(__file__).parents[4] / "docs/cloud/directory.md"
V3 = "/identity/v3"
ACTIVE_DIRECTORY, OPENLDAP = (
    tomllib.loads(block)["ldap"]["corp"] for block in re.findall(r"```toml\n(\[ldap.*?)```", GUIDE.read_text(), re.S)
)
# slapd's people have a lock in this attribute.
LOCK = {"user_enabled_attribute": "employeeType", "user_enabled_invert": True, "user_enabled_default": False}


class Operator:
    def __init__(self, folder, scratch):
        self.folder, self.scratch = folder, scratch
        self.admin = Cloud(folder)
        self.rc = openrc(folder)

    def loligo(self, *words, code=0):
        done = subprocess.run([os.environ["LOLIGO"], *map(str, words)], text=True, capture_output=True)
        assert done.returncode == code, f"FAILED: {words}: {done.returncode}: {done.stdout}{done.stderr}"
        return done.stdout + done.stderr

    def directory(self, *words, code=0):
        return self.loligo("cloud", "directory", *words, "--dir", self.folder, code=code)

    def apply(self, options, domain="corp", code=0):
        """An option whose value is None is left out."""
        lines = [f"{key} = {value}\n" for key, value in options.items() if value is not None]
        (self.scratch / "ldap.conf").write_text("[identity]\ndriver = ldap\n\n[ldap]\n" + "".join(lines))
        return self.directory("apply", domain, self.scratch / "ldap.conf", code=code)

    def get(self, path):
        return self.admin.ok("GET", V3 + path)

    def domain(self, name="corp"):
        return self.get(f"/domains?name={name}")["domains"][0]["id"]

    def all(self, kind, domain="corp"):
        """Users or groups by their names."""
        return {found["name"]: found for found in self.get(f"/{kind}?domain_id={self.domain(domain)}")[kind]}

    def members(self, group, domain="corp"):
        users = self.get(f"/groups/{self.all('groups', domain)[group]['id']}/users")["users"]
        return sorted(user["name"] for user in users)

    def project_for(self, group):
        """Makes the project `shop`, in which a group is `member`."""
        project = self.admin.ok("POST", f"{V3}/projects", {"project": {"name": "shop"}})["project"]["id"]
        role = self.get("/roles?name=member")["roles"][0]["id"]
        self.admin.ok("PUT", f"{V3}/projects/{project}/groups/{self.all('groups')[group]['id']}/roles/{role}")
        return project

    def client(self, token=""):
        client = Cloud.__new__(Cloud)
        client.address, client.token = self.admin.address, token
        return client

    def authenticate(self, method, fields, scope=None, address=None):
        """The status, and a client with the token."""
        client = self.client()
        client.address = address or client.address
        auth = {"identity": {"methods": [method], method: fields}} | ({"scope": scope} if scope else {})
        status, client.answer = client.ask("POST", f"{V3}/auth/tokens", {"auth": auth})
        return status, client

    def log_in(self, name, password=PASSWORD, project=None, domain="corp", address=None):
        user = {"name": name, "domain": {"name": domain}, "password": password}
        return self.authenticate("password", {"user": user}, project and {"project": {"id": project}}, address)

    def status(self, *arguments, **named):
        return self.log_in(*arguments, **named)[0]

    def health(self):
        checks = self.admin.ok("GET", "/compute/operator/health")["checks"]
        return " ".join(check["message"] for check in checks if check["code"] == "CLOUD_DIRECTORY_DOWN")

    def openstack(self, line, user=None, code=0):
        login = {"OS_USERNAME": user, "OS_PASSWORD": PASSWORD, "OS_USER_DOMAIN_NAME": "corp", "OS_PROJECT_NAME": "shop"}
        environment = os.environ | self.rc | (login if user else {})
        done = subprocess.run(["openstack", *line.split()], env=environment, text=True, capture_output=True)
        assert done.returncode == code, f"FAILED: openstack {line}: {done.stderr}"
        return json.loads(done.stdout) if line.endswith("-f json") and code == 0 else done.stdout + done.stderr
