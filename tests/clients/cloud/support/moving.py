"""What the tests of moving volumes share. Their arguments: the cloud's folder, stock's folder, the program."""

import atexit
import contextlib
import os
import select
import signal
import subprocess
import sys
from collections.abc import Iterator
from typing import Any

import rados
import rbd
from o_http import same, wait
from o_lib import cloud, ok

folder, stock, loligo = sys.argv[1:4]
VOLUMES = cloud.paths["volume"]


def connect(place: str) -> rados.Rados:
    cluster = rados.Rados(conffile=f"{place}/ceph.conf")
    cluster.connect()
    atexit.register(cluster.shutdown)
    return cluster


own, far = connect(folder), connect(stock)
# By the backends of lib.sh.
POOLS = {"ceph": own.open_ioctx("volumes"), "fast": own.open_ioctx("fast"), "stock": far.open_ioctx("far")}
# The API does not show the name that a managed image keeps.
MANAGED: dict[str, str] = {}


def place(volume: str) -> tuple[str, str]:
    """The backend and the image that the API names."""
    shown = cloud.find("volume", volume)
    backend = shown["os-vol-host-attr:host"].split("@")[1].split("#")[0]
    if volume in MANAGED:
        return backend, MANAGED[volume]
    return backend, f"volume-{shown['os-vol-mig-status-attr:name_id'] or shown['id']}"


@contextlib.contextmanager
def image(volume: str, read_only: bool = True) -> Iterator[rbd.Image]:
    backend, name = place(volume)
    with rbd.Image(POOLS[backend], name, read_only=read_only) as opened:
        yield opened


def create(name: str, backend: str, size: int = 1, **fields: Any) -> str:
    cloud.ok("POST", VOLUMES, {"volume": {"name": name, "size": size, "volume_type": backend, **fields}})
    return cloud.until("volume", name, "available")["id"]


def retype(volume: str, backend: str) -> None:
    ok(f"volume set --type {backend} --retype-policy on-demand {volume}")


def migration_status(volume: str) -> str:
    return cloud.find("volume", volume)["migration_status"]


def message(volume: str) -> str:
    return str(cloud.ask("GET", f"/volume/v3/{cloud.project}/messages/{volume}")[1])


def check_one_image_each(*others: tuple[str, str]) -> None:
    """The pools, with their trash, have the images that the API names, these others, and no more."""

    def stored() -> set[tuple[str, str]]:
        listed = {(backend, name) for backend, io in POOLS.items() for name in rbd.RBD().list(io)}
        return listed | {(backend, entry["name"]) for backend, io in POOLS.items() for entry in rbd.RBD().trash_list(io)}

    wait("the set of images", stored, {place(volume["id"]) for volume in cloud.all("volume")} | set(others))


def await_end(volume: str, backend: str, status: str = "success") -> None:
    wait("whether the move has ended", lambda: migration_status(volume) in ("success", "error"), True)
    assert migration_status(volume) == status, f"FAILED: the move has not ended in {status}: {message(volume)}"
    same(place(volume)[0], backend)


def kill(daemon: str) -> None:
    with open(f"{folder}/run/{daemon}.pid") as f:
        process = os.pidfd_open(int(f.read()))
    signal.pidfd_send_signal(process, signal.SIGKILL)
    select.select([process], [], [])
    os.close(process)


def up() -> None:
    subprocess.run([loligo, "up", "--dir", folder], check=True, stdout=subprocess.DEVNULL)
