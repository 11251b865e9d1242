"""The steward's backups: a store in a folder, a project's users at the API, and marks on the disks that are saved."""

import fcntl
import json
import os
import signal
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from harness.cloud import IMAGES, Json, Login
from harness.cluster import loligo, loligo_refuses
from harness.process import Word, arguments, run, run_bytes
from harness.wait import wait_for, wait_until

API = "/backup/v1"
SERVERS = "/compute/v2.1/servers"
PASSWORD = "a long password"
# For a schedule that runs only by hand.
NEVER = ["--when", "every 5000w"]


class Store:
    """Commands name it by its folder, so they work in any cluster."""

    def __init__(self, folder: Path, key: Path) -> None:
        self.folder = folder
        self.key = key
        self.flags = ["--url", str(folder), "--key-file", str(key)]

    def backup(self, *words: Word) -> str:
        return loligo("backup", *arguments(*words), *self.flags)

    def refuses(self, pattern: str, *words: Word) -> str:
        return loligo_refuses(1, pattern, "backup", *arguments(*words), *self.flags)

    def backups(self, text: str = "") -> list[Json]:
        """Oldest first."""
        return json.loads(self.backup("list --json", text))

    def newest(self, text: str = "") -> str:
        return self.backups(text)[-1]["id"]

    def restic(self, *words: Word) -> bytes:
        return run_bytes("restic --quiet --no-cache --repo", self.folder, "--password-file", self.key, *arguments(*words))

    def packs(self) -> list[Path]:
        """Smallest first."""
        return sorted(self.folder.glob("data/*/*"), key=lambda pack: pack.stat().st_size)


def await_next_second(since: float) -> None:
    """For what goes by whole seconds, such as retention."""
    wait_until("the next second", lambda: int(time.time()) > int(since))


@contextmanager
def blocked(file: Path) -> Iterator[Callable[[], bool]]:
    """A lease makes others wait in their open() of a file, for up to 45 s. It yields a check that one does."""
    signal.signal(signal.SIGIO, signal.SIG_IGN)
    with open(file, "rb") as held:
        fcntl.fcntl(held, fcntl.F_SETLEASE, fcntl.F_WRLCK)
        yield lambda: fcntl.fcntl(held, fcntl.F_GETLEASE) != fcntl.F_WRLCK


def write(image: str, byte: int) -> None:
    run("qemu-io -f raw", f"rbd:{image}", "-c", f"write -P {byte} 5M 64k")


def assert_has(image: str, byte: int) -> None:
    run("qemu-io -f raw -r", f"rbd:{image}", "-c", f"read -P {byte} 5M 64k")


def write_noise(image: str) -> None:
    """Gives the image's second chunk bytes that do not compress, so that its pack is the store's largest."""
    with tempfile.NamedTemporaryFile() as noise:
        Path(noise.name).write_bytes(os.urandom(1 << 20))
        run("qemu-io -f raw", f"rbd:{image}", "-c", f"write -s {noise.name} 6M 1M")


class User(Login):
    """A login that makes servers and volumes, and restores their backups."""

    def ask(self, method: str, path: str, body: Any = None, headers: Mapping[str, str] | None = None) -> tuple[int, Any]:
        version = {"openstack-api-version": "compute 2.67"} if path.startswith("/compute") else {}
        return super().ask(method, path, body, {**version, **(headers or {})})

    def write_openrc(self, file: Path) -> Path:
        file.write_text("".join(f"export {name}='{value}'\n" for name, value in self.openrc.items()))
        return file

    def add_user(self, name: str, project: str, role: str = "member") -> "User":
        """For the administrator. It makes the project if that is missing."""
        found = self.ok("GET", f"/identity/v3/projects?name={project}")["projects"]
        made = found[0] if found else self.ok("POST", "/identity/v3/projects", {"project": {"name": project}})["project"]
        user = self.ok("POST", "/identity/v3/users", {"user": {"name": name, "password": PASSWORD}})["user"]
        [granted] = self.ok("GET", f"/identity/v3/roles?name={role}")["roles"]
        self.ok("PUT", f"/identity/v3/projects/{made['id']}/users/{user['id']}/roles/{granted['id']}")

        return User(self.openrc | {"OS_USERNAME": name, "OS_PASSWORD": PASSWORD, "OS_PROJECT_NAME": project})

    def add_flavor(self) -> None:
        """For the administrator: the flavor of `new_server`."""
        self.ok("POST", "/compute/v2.1/flavors", {"flavor": {"name": "least", "ram": 64, "vcpus": 1, "disk": 1}})

    def save(self, selector: str, store: str) -> str:
        """For the administrator: makes one backup, and returns its id when the API lists it."""

        def listed() -> set[str]:
            return {backup["id"] for backup in self.backups("all_projects=true")}

        before = listed()
        loligo("backup create", selector, "--store", store)
        [new] = wait_until("the backup to be listed", lambda: listed() - before)
        return new

    def await_steward(self) -> None:
        wait_for("the steward's answer", lambda: self.ask("GET", f"{API}/items")[0], 200)

    def new_volume(self, name: str) -> str:
        made = self.ok("POST", self.paths["volume"], {"volume": {"size": 1, "name": name}})["volume"]
        return self.until("volume", made["id"], "available")["id"]

    def new_server(
        self,
        name: str,
        volumes: Sequence[str] = (),
        image_properties: Json | None = None,
        hints: Json | None = None,
        **fields: Any,
    ) -> str:
        network = self.ok("POST", "/network/v2.0/networks", {"network": {"name": name}})["network"]["id"]
        self.ok("POST", "/network/v2.0/subnets", {"subnet": {"network_id": network, "cidr": "10.9.0.0/24", "ip_version": 4}})

        described = {"name": name, "disk_format": "raw", "container_format": "bare"}
        image = self.ok("POST", IMAGES, described | (image_properties or {}))["id"]
        self.ok("PUT", f"{IMAGES}/{image}/file", b"x" * 4096)

        [flavor] = [flavor["id"] for flavor in self.ok("GET", "/compute/v2.1/flavors")["flavors"] if flavor["name"] == "least"]
        disks = [{"uuid": id, "source_type": "volume", "destination_type": "volume", "boot_index": -1} for id in volumes]
        new = {"name": name, "flavorRef": flavor, "imageRef": image, "networks": [{"uuid": network}]}
        body = {"server": new | {"block_device_mapping_v2": disks} | fields} | ({"os:scheduler_hints": hints} if hints else {})
        made = self.ok("POST", SERVERS, body)["server"]
        return self.until("server", made["id"], "ACTIVE")["id"]

    def act(self, server: str, action: str, status: str) -> None:
        self.ok("POST", f"{SERVERS}/{server}/action", {action: None})
        self.until("server", server, status)

    def history(self, server: str) -> list[tuple[str, str]]:
        """Each action with its user, oldest first."""
        actions = self.ok("GET", f"{SERVERS}/{server}/os-instance-actions")["instanceActions"]
        return [(action["action"], action["user_id"]) for action in reversed(actions)]

    def images_of(self, server: str) -> list[str]:
        """The RBD images of its volumes."""
        attached = self.find("server", server)["os-extended-volumes:volumes_attached"]
        return [f"volumes/volume-{volume['id']}" for volume in attached]

    def backups(self, query: str = "") -> list[Json]:
        return self.ok("GET", f"{API}/backups?{query}")["backups"]

    def begin(self, backup: str, mode: str, **fields: Any) -> Json:
        return self.ok("POST", f"{API}/restores", {"backup_id": backup, "mode": mode} | fields)["restore"]

    def refused(self, status: int, text: str, backup: str, mode: str, **fields: Any) -> str:
        got, body = self.ask("POST", f"{API}/restores", {"backup_id": backup, "mode": mode} | fields)
        assert got == status, f"{got} {body}"
        assert text in json.dumps(body), body
        return json.dumps(body)

    def ended(self, restore: Json) -> Json:
        """It also waits while no steward answers."""

        def outcome() -> Json:
            status, body = self.ask("GET", f"{API}/restores/{restore['id']}")
            assert status in (200, 503), f"{status} {body}"
            has_ended = status == 200 and body["restore"]["status"] != "running"
            return body["restore"] if has_ended else {}

        return wait_until("the end of the restore", outcome)

    def restore(self, backup: str, mode: str, **fields: Any) -> Json:
        restore = self.ended(self.begin(backup, mode, **fields))
        assert restore["status"] == "done", restore
        return restore
