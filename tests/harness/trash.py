"""The former content of disks, which the cloud keeps in RBD's trash for a week."""

from typing import Any

import rados
import rbd


def deferred(pool: rados.Ioctx, disk: str = "") -> list[dict[str, Any]]:
    """The entries that the trash still protects, of the disks whose names begin so."""
    entries = rbd.RBD().trash_list(pool)
    return [entry for entry in entries if entry["name"].startswith(disk) and entry["deferment_end_time"] > entry["deletion_time"]]


def end_deferments(pool: rados.Ioctx) -> None:
    """Lets the week pass. The cloud purges these images after its next job."""
    for entry in deferred(pool):
        rbd.RBD().trash_restore(pool, entry["id"], entry["name"])
        rbd.RBD().trash_move(pool, entry["name"], 0)


def end_deferments_in(conf: str, name: str) -> None:
    """As `end_deferments`, for a pool of the cluster that this `ceph.conf` names."""
    with rados.Rados(conffile=conf) as cluster, cluster.open_ioctx(name) as pool:
        end_deferments(pool)
