"""The saved clusters, and the administrator of their cloud."""

import json
from pathlib import Path
from typing import Any, Protocol

from harness.backups import SERVERS, User
from harness.cloud import IMAGES, Json
from harness.cluster import Cluster, loligo
from harness.process import Background, Word, arguments
from harness.releases import pattern

# As in `fixed_folder.sh`.
FOLDER = Path("/mnt/saved")
OSDS = ["osd.0", "osd.1", "osd.2"]

NETWORK = "/network/v2.0"
COMPUTE_2_74 = {"openstack-api-version": "compute 2.74"}
VOLUME_3_55 = {"openstack-api-version": "volume 3.55"}


class Part(Protocol):
    def fill(self, background: Background) -> None: ...

    def show(self) -> Json: ...

    def use(self, background: Background) -> None: ...


def command(*words: Word) -> str:
    """One of the cloud's commands."""
    return loligo(*arguments(*words), "--dir", FOLDER)


def report(*words: Word) -> Any:
    return json.loads(loligo(*words))


class Site:
    def __init__(self) -> None:
        self.cluster = Cluster(FOLDER)
        # It has a backend of the cloud.
        self.other = Cluster(FOLDER / "clusters/other")
        self.rebuilt = Cluster(FOLDER / "clusters/rebuilt")
        self.clusters = [self.cluster, self.other, self.rebuilt]
        self._admin: User | None = None

    @property
    def admin(self) -> User:
        self._admin = self._admin or User.administrator(FOLDER)
        return self._admin

    def make(self, under: str, kind: str, **fields: Any) -> str:
        return self.admin.ok("POST", f"{under}/{kind}s", {kind: fields})[kind]["id"]

    def id_of(self, kind: str, name: str) -> str:
        return self.admin.find(kind, name)["id"]

    def add_flavor(self, name: str, ram: int = 64, specs: Json | None = None) -> None:
        self.make("/compute/v2.1", "flavor", id=name, name=name, ram=ram, vcpus=1, disk=1)
        self.admin.ok("POST", f"/compute/v2.1/flavors/{name}/os-extra_specs", {"extra_specs": specs or {}})

    def add_image(self, name: str, content: bytes = b"", disk_format: str = "raw", **properties: str) -> str:
        described = {"name": name, "disk_format": disk_format, "container_format": "bare"}
        image = self.admin.ok("POST", IMAGES, described | properties)["id"]
        self.admin.ok("PUT", f"{IMAGES}/{image}/file", content or pattern(name, 8192))
        return self.admin.until("image", name, "active")["id"]

    def add_volume(self, name: str, backend: str = "ceph", **fields: Any) -> str:
        """Each backend has a type of its name."""
        self.admin.ok("POST", self.admin.paths["volume"], {"volume": {"name": name, "size": 1, "volume_type": backend} | fields})
        return self.admin.until("volume", name, "available")["id"]

    def add_snapshot(self, name: str, volume: str) -> str:
        self.admin.ok("POST", self.admin.paths["snapshot"], {"snapshot": {"name": name, "volume_id": volume}})
        return self.admin.until("snapshot", name, "available")["id"]

    def add_server(
        self, name: str, host: str, flavor: str = "least", image: str = "plain", hints: Json | None = None, **fields: Any
    ) -> str:
        server = {"name": name, "host": host, "flavorRef": flavor, "imageRef": self.id_of("image", image), "networks": "none"}
        self.admin.ok("POST", SERVERS, {"server": server | fields, "os:scheduler_hints": hints or {}}, COMPUTE_2_74)
        return self.admin.until("server", name, "ACTIVE")["id"]

    def act_on_server(self, server: str, action: str, **fields: Any) -> None:
        self.admin.ok("POST", f"{SERVERS}/{server}/action", {action: fields})

    def act_on_volume(self, volume: str, action: str, **fields: Any) -> None:
        self.admin.ok("POST", f"{self.admin.paths['volume']}/{volume}/action", {action: fields}, VOLUME_3_55)


def as_disk(volume: str, **fields: Any) -> Json:
    """An entry of a new server's `block_device_mapping_v2`."""
    return {"uuid": volume, "source_type": "volume", "destination_type": "volume", "boot_index": -1} | fields


def xattrs(pool: str, name: str, *flags: str) -> list[str]:
    return loligo("rados -p", pool, *flags, "listxattr", name).split()


def image_id(image: str) -> str:
    return report("rbd info --format json", image)["id"]


def header(image: str) -> str:
    return f"rbd_header.{image_id(image)}"
