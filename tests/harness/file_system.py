"""The file system of `up --fs`: its daemons, and mounts of stock's ceph-fuse."""

import subprocess
from pathlib import Path
from typing import Any

from harness.cluster import Cluster
from harness.process import Background, Word, attempt, succeeds
from harness.wait import wait_for, wait_until

FILE_SYSTEM = "cephfs"
DATA_POOL = "cephfs.cephfs.data"


def mds_infos(cluster: Cluster) -> list[dict[str, Any]]:
    """What the map says of each daemon."""
    fs_map = cluster.query("fs dump")
    infos = list(fs_map["standbys"])
    for file_system in fs_map["filesystems"]:
        infos += file_system["mdsmap"]["info"].values()

    return infos


def active_mds(cluster: Cluster) -> dict[str, Any]:
    """Waits until one daemon serves and the other stands by, and returns the first."""
    wait_for("the states of the MDSs", lambda: sorted(info["state"] for info in mds_infos(cluster)), ["up:active", "up:standby"])
    return next(info for info in mds_infos(cluster) if info["state"] == "up:active")


def fail_over(cluster: Cluster) -> None:
    """Kills the active daemon, waits until the other serves, and starts the first again."""
    former = active_mds(cluster)["name"]

    def other_serves() -> bool:
        return any(info["state"] == "up:active" and info["name"] != former for info in mds_infos(cluster))

    cluster.kill(f"mds.{former}")
    wait_until(f"the successor of mds.{former}", other_serves)
    cluster.up()


class Mounts:
    """Mounts of the cluster of CEPH_CONF. They lie in `folder`, beside their logs."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.background = Background(folder)
        self.clients: dict[Path, subprocess.Popen[bytes]] = {}

    def mount(self, name: str, *flags: Word) -> Path:
        point = self.folder / name
        point.mkdir(exist_ok=True)
        files = ["--log-file", f"{point}.fuse.log", "--admin-socket", f"{point}.asok"]
        client = self.background.start(name, "ceph-fuse -f", *files, *flags, point)
        self.clients[point] = client

        def is_mounted() -> bool:
            assert client.poll() is None, self.background.log(name)
            return f" {point} fuse" in Path("/proc/mounts").read_text()

        wait_until(f"the mount at {point}", is_mounted)
        return point

    def unmount(self, point: Path) -> None:
        # ceph-fuse remounts to drop the kernel's names, and the mount is busy meanwhile.
        wait_until(f"{point} to be unmounted", lambda: succeeds("umount", point))
        wait_until(f"the end of the client of {point}", lambda: self.clients[point].poll() is not None)
        del self.clients[point]

    def close(self) -> None:
        """Ends each session, or the next MDS would wait for it. A client that cannot end is killed."""
        try:
            for point, client in list(self.clients.items()):
                if client.poll() is None:
                    self.unmount(point)
        finally:
            self.background.stop_all()
            for point in self.clients:
                attempt("umount --lazy", point)
