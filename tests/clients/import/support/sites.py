"""A site that OpenTofu makes at stock, and checks at any cloud."""
import json
import os
import shutil
import subprocess
from pathlib import Path

from stock import KEYSTONE, PASSWORD, REGION, Session, sh, until

HERE = Path(__file__).parent


class Site:
    def __init__(self, home, tools, disk):
        self.home, self.tools, self.disk = home, tools, disk
        shutil.copytree(HERE / "project", home / "project")
        shutil.copy(HERE / "site.tf", home)
        provider, = tools.glob("plugins/**/terraform-provider-openstack_*")
        override = f'"terraform-provider-openstack/openstack" = "{provider.parent}"'
        (home / "rc").write_text(f"provider_installation {{\n  dev_overrides {{ {override} }}\n}}\n")
        sh(f"ssh-keygen -qN '' -t ed25519 -f {home}/key")

    def tofu(self, words, url=KEYSTONE, password=PASSWORD):
        variables = dict(
            OS_AUTH_URL=url, OS_USERNAME="admin", OS_PASSWORD=password, OS_PROJECT_NAME="admin", OS_REGION_NAME=REGION,
            OS_USER_DOMAIN_NAME="Default", OS_PROJECT_DOMAIN_NAME="Default", OS_DELAYED_AUTH="true", HOME=str(self.home),
            TF_CLI_CONFIG_FILE=f"{self.home}/rc", TF_VAR_disk=self.disk, TF_VAR_key=(self.home / "key.pub").read_text().strip(),
            TF_CLI_ARGS="-no-color", PATH=os.environ["PATH"])
        done = subprocess.run([self.tools / "bin/tofu", *words.split()], cwd=self.home, env=variables, text=True,
                              stdin=subprocess.DEVNULL, capture_output=True)
        assert done.returncode == 0, f"FAILED: tofu {words}:\n{done.stdout[-6000:]}{done.stderr[-3000:]}"
        return done.stdout

    def make(self):
        self.tofu("get")
        # The projects' providers log in as users who must exist by then.
        self.tofu("apply -auto-approve -target openstack_identity_role_assignment_v3.shop "
                  "-target openstack_identity_role_assignment_v3.lab -target openstack_identity_user_v3.u")
        # This provider lacks members of groups, aggregates, volume types, snapshots and backups.
        admin = Session.of_user(KEYSTONE, "admin", PASSWORD, "admin")
        group, user = (admin("identity", f"/{kind}?name=lab")[kind][0]["id"] for kind in ["groups", "users"])
        admin("identity", f"/groups/{group}/users/{user}", method="PUT")
        admin("compute", "/os-aggregates", {"aggregate": {"name": "fast"}})
        admin("volumev3", "/types", {"volume_type": {"name": "rbd", "extra_specs": {"volume_backend_name": "ceph"}}})
        self.tofu("apply -auto-approve")
        self.read()
        shop, volume = self.login(KEYSTONE, "shop"), self.projects["shop"]["volume"]

        def make(kind, **fields):
            made = shop("volumev3", f"/{kind}s", {kind: fields})[kind]["id"]
            until(f"the {kind} is made", lambda: shop("volumev3", f"/{kind}s/{made}")[kind]["status"] == "available")
            return made

        make("volume", name="of-snapshot", size=1, snapshot_id=make("snapshot", name="snapshot", volume_id=volume))
        make("backup", name="backup", volume_id=volume)

    def read(self):
        outputs = json.loads(self.tofu("output -json"))
        self.passwords, self.projects = outputs["logins"]["value"], outputs["projects"]["value"]

    def login(self, url, name):
        return Session.of_user(url, name, self.passwords[name], name)
