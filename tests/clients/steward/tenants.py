"""Projects with users, servers and backups, for the tests of what a project may do with its backups."""

import fcntl
import json
import os
import signal
from contextlib import contextmanager
from pathlib import Path

from o_http import Cloud, openrc
from stewards import T, loligo, run, until

OWN = os.environ["OWN"]
API = "/backup/v1"
SERVERS = "/compute/v2.1/servers"
PASSWORD = "a long password"
STORE = Path(T, "near")


class User(Cloud):
    """A session of one user in one project. `folder` has its openrc."""

    def __init__(self, folder):
        super().__init__(folder)
        self.openrc = f"{folder}/openrc"
        self.id = self.ask("GET", "/identity/v3/auth/tokens", headers={"x-subject-token": self.token})[1]["token"]["user"]["id"]

    def ask(self, method, path, body=None, headers=()):
        version = {"openstack-api-version": "compute 2.67"} if path.startswith("/compute") else {}
        return super().ask(method, path, body, version | dict(headers))

    def add_user(self, name, project, role="member"):
        """For the administrator. It makes the project if that is missing."""
        found = self.ok("GET", f"/identity/v3/projects?name={project}")["projects"]
        made = found[0] if found else self.ok("POST", "/identity/v3/projects", {"project": {"name": project}})["project"]
        user = self.ok("POST", "/identity/v3/users", {"user": {"name": name, "password": PASSWORD}})["user"]
        [role] = self.ok("GET", f"/identity/v3/roles?name={role}")["roles"]
        self.ok("PUT", f"/identity/v3/projects/{made['id']}/users/{user['id']}/roles/{role['id']}")

        login = openrc(OWN) | {"OS_USERNAME": name, "OS_PASSWORD": PASSWORD, "OS_PROJECT_NAME": project}
        Path(T, name).mkdir()
        Path(T, name, "openrc").write_text("".join(f"export {key}='{value}'\n" for key, value in login.items()))
        return User(Path(T, name))

    def new_volume(self, name):
        made = self.ok("POST", self.paths["volume"], {"volume": {"size": 1, "name": name}})["volume"]
        return self.until("volume", made["id"], "available")["id"]

    def new_server(self, name, volumes=(), **fields):
        network = self.ok("POST", "/network/v2.0/networks", {"network": {"name": name}})["network"]["id"]
        self.ok("POST", "/network/v2.0/subnets", {"subnet": {"network_id": network, "cidr": "10.9.0.0/24", "ip_version": 4}})
        image = self.ok("POST", self.paths["image"], {"name": name, "disk_format": "raw", "container_format": "bare"})["id"]
        self.ok("PUT", f"{self.paths['image']}/{image}/file", b"x" * 4096)

        [flavor] = [flavor["id"] for flavor in self.ok("GET", "/compute/v2.1/flavors")["flavors"] if flavor["name"] == "least"]
        disks = [{"uuid": id, "source_type": "volume", "destination_type": "volume", "boot_index": -1} for id in volumes]
        new = {"name": name, "flavorRef": flavor, "imageRef": image, "networks": [{"uuid": network}]}
        made = self.ok("POST", SERVERS, {"server": new | {"block_device_mapping_v2": disks} | fields})["server"]
        return self.until("server", made["id"], "ACTIVE")["id"]

    def act(self, server, action, status):
        self.ok("POST", f"{SERVERS}/{server}/action", {action: None})
        self.until("server", server, status)

    def history(self, server):
        """Each action with its user, oldest first."""
        actions = self.ok("GET", f"{SERVERS}/{server}/os-instance-actions")["instanceActions"]
        return [(action["action"], action["user_id"]) for action in reversed(actions)]

    def backups(self, query=""):
        return self.ok("GET", f"{API}/backups?{query}")["backups"]

    def begin(self, backup, mode, **fields):
        return self.ok("POST", f"{API}/restores", {"backup_id": backup, "mode": mode} | fields)["restore"]

    def refused(self, status, text, backup, mode, **fields):
        got, body = self.ask("POST", f"{API}/restores", {"backup_id": backup, "mode": mode} | fields)
        assert got == status, f"{got} {body}"
        assert text in json.dumps(body), body
        return json.dumps(body)

    def ended(self, restore):
        """It also waits while no steward answers."""

        def outcome():
            status, body = self.ask("GET", f"{API}/restores/{restore['id']}")
            assert status in (200, 503), f"{status} {body}"
            return status == 200 and body["restore"]["status"] != "running" and body["restore"]

        return until("the restore has ended", outcome)

    def restore(self, backup, mode, **fields):
        restore = self.ended(self.begin(backup, mode, **fields))
        assert restore["status"] == "done", restore
        return restore


def set_up():
    """Gives the cloud a store and a flavor, and returns its administrator once the steward serves the API."""
    admin = User(OWN)
    loligo("backup", "store", "add", "near", "--url", str(STORE), "--key-file", f"{T}/key")
    admin.ok("POST", "/compute/v2.1/flavors", {"flavor": {"name": "least", "ram": 64, "vcpus": 1, "disk": 1}})
    until("the steward serves", lambda: admin.ask("GET", f"{API}/items")[0] == 200)
    return admin


def save(admin, selector, *flags):
    """Makes one backup, and returns its id when the API lists it."""

    def listed():
        return {backup["id"] for backup in admin.backups("all_projects=true")}

    before = listed()
    loligo("backup", "create", selector, *(flags or ["--store", "near"]))
    [new] = until("the backup is listed", lambda: listed() - before)
    return new


def write(image, byte):
    run("qemu-io", "-f", "raw", f"rbd:{image}", "-c", f"write -P {byte} 5M 64k")


def assert_has(image, byte):
    run("qemu-io", "-f", "raw", "-r", f"rbd:{image}", "-c", f"read -P {byte} 5M 64k")


def write_noise(image):
    """Gives the image's second chunk bytes that do not compress, so that its pack is the store's largest."""
    Path(T, "noise").write_bytes(os.urandom(1 << 20))
    run("qemu-io", "-f", "raw", f"rbd:{image}", "-c", f"write -s {T}/noise 6M 1M")


def largest_pack():
    return max(STORE.glob("data/*/*"), key=lambda pack: pack.stat().st_size)


@contextmanager
def blocked(file):
    """A lease makes others wait in their open() of a file, for up to 45 s. It yields a check that one does."""
    signal.signal(signal.SIGIO, signal.SIG_IGN)
    with open(file, "rb") as held:
        fcntl.fcntl(held, fcntl.F_SETLEASE, fcntl.F_WRLCK)
        yield lambda: fcntl.fcntl(held, fcntl.F_GETLEASE) != fcntl.F_WRLCK
