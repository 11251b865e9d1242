"""cloud.py FOLDER: where a cloud with data pools puts the bytes, as stock's rbd reads them."""

import pathlib
import random
import sys

from o_http import Cloud, same, wait
from storage import Cluster

from harness.volumes import Volumes

FOLDER = pathlib.Path(sys.argv[1])
DATA = random.Random(1).randbytes(5_000_001)

cloud, ceph = Cloud(FOLDER), Cluster(str(FOLDER / "ceph.conf"))
volumes = Volumes(cloud)
root = volumes.root


def check(image: str, data_pool: str | None) -> None:
    same(ceph.rbd("info", image).get("data_pool"), data_pool)
    assert ceph.head(image, len(DATA)) == DATA, f"FAILED: {image} has other bytes"


for name in ["ceph", "plain"]:
    cloud.ok("POST", f"{root}/types", {"volume_type": {"name": name, "extra_specs": {"volume_backend_name": name}}})

image = volumes.upload("image", DATA)
check(f"images/{image}@snap", "images.data")

clone = volumes.create("clone", imageRef=image, volume_type="ceph")
check(f"volumes/volume-{clone}", "volumes.data")
same(ceph.rbd("info", f"volumes/volume-{clone}")["parent"]["image"], image)

backup = volumes.copy("backup", clone)
check(f"backups/{ceph.rbd('ls', 'backups')[0]}", "backups.data")
restored = cloud.ok("POST", f"{root}/backups/{backup}/restore", {"restore": {}})["restore"]["volume_id"]
check(f"volumes/volume-{cloud.until('volume', restored, 'available')['id']}", "volumes.data")

# A user without rights to the images' data pool gets a copy.
moved = volumes.create("moved", imageRef=image, volume_type="plain")
check(f"plain/volume-{moved}", None)
cloud.ok("POST", f"{root}/volumes/{moved}/action", {"os-retype": {"new_type": "ceph", "migration_policy": "on-demand"}})
wait("the move", lambda: cloud.find("volume", moved)["migration_status"], "success")
check(f"volumes/volume-{cloud.find('volume', moved)['os-vol-mig-status-attr:name_id']}", "volumes.data")


def is_room_of_data_pool() -> bool:
    """At 2+1 that is twice the room of three copies."""
    pools = cloud.ok("GET", f"{root}/scheduler-stats/get_pools?detail=True")["pools"]
    free = {pool["capabilities"]["volume_backend_name"]: pool["capabilities"]["free_capacity_gb"] for pool in pools}
    return 1.9 < free["ceph"] / free["plain"] < 2.1


wait("the backend's free space", is_room_of_data_pool, True)
