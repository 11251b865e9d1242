"""A cloud whose disks a test reads and writes by stock's librbd, and that it can kill at any point of a job."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, TypeVar

import rados
import rbd

from harness.cloud import Login
from harness.cluster import Cluster, loligo
from harness.lockstep import Lockstep
from harness.volumes import Volumes

T = TypeVar("T")


class Site:
    """Brings a new cluster up, with a cloud. It has only one OSD, so that the cloud can work in lockstep with it."""

    def __init__(self, cluster: Cluster, cloud_flags: str) -> None:
        cluster.up("--osds 1 --osd-size 8G")
        cluster.configure_cloud("[identity]\npassword_hash_rounds = 4")
        cluster.up(f"--cloud --fake-hypervisor {cloud_flags}")

        self.cluster = cluster
        self.cloud = Login.administrator(cluster.dir)
        self.volumes = Volumes(self.cloud)

        unlimited = {"quota_set": {"backups": -1, "snapshots": -1}}
        self.cloud.ok("PUT", f"{self.volumes.root}/os-quota-sets/{self.cloud.project}", unlimited)

        self.rados = rados.Rados(conffile=str(cluster.conf))
        self.rados.connect()
        self.pools = {name: self.rados.open_ioctx(name) for name in ("vms", "volumes", "images", "backups")}

    def close(self) -> None:
        for pool in self.pools.values():
            pool.close()
        self.rados.shutdown()

    def post(self, path: str, body: Any, version: str) -> Any:
        return self.cloud.ok("POST", path, body, {"openstack-api-version": version})

    def add_backend(self, name: str) -> None:
        """Its pool has the same name. New volumes may go there."""
        self.cluster.create_pool(name)
        self.pools[name] = self.rados.open_ioctx(name)

        keyring = self.cluster.dir / f"{name}.keyring"
        caps = ["mon", "profile rbd", "osd", f"profile rbd pool={name}"]
        keyring.write_text(self.cluster.ceph("auth get-or-create", f"client.{name}", *caps))
        loligo("cloud backend add", name, "--pool", name, "--user", name, "--keyring", keyring, "--dir", self.cluster.dir)

    @contextmanager
    def killed_when(self, begin: Callable[[], T], what: str, is_reached: Callable[[], object]) -> Iterator[T]:
        """The cloud is killed at a point of some work, and starts again after `with`. Yields what `begin` returns."""
        with Lockstep(self.cluster.pid("osd.0"), self.cluster.pid("cloud")) as steps:
            with steps.turn():
                begun = begin()
            steps.until(what, is_reached)
            self.cluster.kill("cloud")

        try:
            yield begun
        finally:
            self.cluster.up()


class Image:
    """An RBD image, by its name."""

    def __init__(self, site: Site, pool: str, name: str) -> None:
        self.pool = site.pools[pool]
        self.name = name

    def open(self, **how: Any) -> rbd.Image:
        return rbd.Image(self.pool, self.name, **how)

    def exists(self) -> bool:
        return self.name in rbd.RBD().list(self.pool)

    def size(self) -> int:
        with self.open(read_only=True) as image:
            return image.size()

    def read(self, offset: int, length: int) -> bytes:
        with self.open(read_only=True) as image:
            return image.read(offset, length)

    def snapshots(self) -> dict[str, int]:
        """The id of each name. A snapshot that was removed, and stays for its clones, has none."""
        with self.open(read_only=True) as image:
            return {found["name"]: found["id"] for found in image.list_snaps() if "trash" not in found}
