"""For each action that destroys an image: a disk with the content NEW, and the request that destroys it."""

import os
import subprocess
import uuid
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import rados
import rbd
from o_http import Cloud
from stewards import LOLIGO, T, loligo, until

from harness.volumes import Volumes

OWN = Path(os.environ["OWN"])
OLD = b"old." * 128
NEW = b"new." * 128
MIB = 1 << 20
# More than the buffers between the cloud and a client that does not read.
LARGE_FILE = NEW * (64 * 1024)
# It only ends a test that hangs.
LIMIT = 300

cloud = Cloud(OWN)
volumes = Volumes(cloud)
cluster = rados.Rados(conffile=str(OWN / "ceph.conf"), conf={"rbd_cache": "false"})
cluster.connect()
pools = {}
OLD_IMAGE = volumes.upload("old", OLD)


def set_up():
    """The backend and volume type `far`, a store, a flavor, and no quotas."""
    loligo("ceph", "osd", "pool", "create", "far", "4")
    loligo("ceph", "auth", "get-or-create", "client.far", "mon", "profile rbd", "osd", "profile rbd pool=far", "-o", f"{T}/far")
    loligo("cloud", "backend", "add", "far", "--pool", "far", "--user", "far", "--keyring", f"{T}/far", "--dir", f"{OWN}/cloud")
    for name in "ceph", "far":
        cloud.ok("POST", f"{volumes.root}/types", {"volume_type": {"name": name, "extra_specs": {"volume_backend_name": name}}})

    for name in "volumes", "vms", "images", "backups", "far", "disks":
        pools[name] = cluster.open_ioctx(name)
        rbd.RBD().mirror_mode_set(pools[name], rbd.RBD_MIRROR_MODE_IMAGE)
    loligo("backup", "store", "add", "here", "--url", f"{T}/store", "--key-file", f"{T}/key")

    for name, ram, gib in ("small", 64, 1), ("large", 128, 2):
        cloud.ok("POST", "/compute/v2.1/flavors", {"flavor": {"id": name, "name": name, "ram": ram, "vcpus": 1, "disk": gib}})
    cloud.ok("PUT", f"/compute/v2.1/os-quota-sets/{cloud.project}", {"quota_set": {"instances": -1, "cores": -1}})
    cloud.ok("PUT", f"{volumes.root}/os-quota-sets/{cloud.project}", {"quota_set": {"snapshots": -1, "backups": -1}})


def open_image(spec, **options):
    pool, name = spec.split("/")
    return rbd.Image(pools[pool], name, **options)


def write(spec, data, offset=0):
    with open_image(spec) as image:
        image.write(data, offset)


def look(spec):
    """The RBD id and the first block of the image with this name, or None."""
    try:
        with open_image(spec, read_only=True) as image:
            return image.id(), image.read(0, len(NEW))
    except rbd.ImageNotFound:
        return None


def status(kind, resource):
    code, body = cloud.ask("GET", f"{cloud.paths[kind]}/{resource}")
    if code == 404:
        return "gone"
    body = body.get(kind, body)
    return body.get("OS-EXT-STS:task_state") or body["status"]


def settle(kind, resource, wanted):
    until(f"{kind} {resource} is {wanted}", lambda: status(kind, resource) == wanted, LIMIT)
    return resource


def create(kind, wanted="available", **fields):
    return settle(kind, cloud.ok("POST", cloud.paths[kind], {kind: fields})[kind]["id"], wanted)


def act(kind, resource, action, arguments=None):
    headers = {"openstack-api-version": "volume 3.70"} if kind != "server" else {}
    code, body = cloud.ask("POST", f"{cloud.paths[kind]}/{resource}/action", {action: arguments}, headers)
    assert code < 300, f"{action}: {code} {body}"
    return body


def command(*words):
    """Runs a command that may be refused."""
    done = subprocess.run([LOLIGO, *words], capture_output=True, text=True, check=False)
    assert done.returncode in (0, 1), done.stderr


def newest_backup(spec):
    return [line.split()[0] for line in loligo("backup", "list").splitlines() if spec in line][-1]


@dataclass
class Victim:
    # POOL/IMAGE
    spec: str
    destroy: Callable[[], object]
    # The action has succeeded, or has been given up.
    is_over: Callable[[], bool] = lambda: True
    # The content after a success. None if the image is gone then.
    result: bytes | None = NEW
    # The volume that may move to another image.
    volume: str | None = None
    # A new disk takes its place, and inherits neither snapshots nor mirroring.
    is_new_disk: bool = False

    def present_spec(self):
        if not self.volume:
            return self.spec
        shown = cloud.ok("GET", f"{volumes.root}/volumes/{self.volume}")["volume"]
        pool = "far" if "@far" in shown["os-vol-host-attr:host"] else "volumes"
        return f"{pool}/volume-{shown['os-vol-mig-status-attr:name_id'] or self.volume}"


def rests(kind, resource):
    return lambda: status(kind, resource) in ("available", "in-use", "SHUTOFF")


def deletion(spec, kind, resource):
    return Victim(spec, lambda: cloud.ok("DELETE", f"{cloud.paths[kind]}/{resource}"), lambda: not look(spec), None)


def new_volume(content=NEW):
    volume = create("volume", size=1, volume_type="ceph")
    write(f"volumes/volume-{volume}", content)
    return volume, f"volumes/volume-{volume}"


def volume_with(kind):
    """A volume whose snapshot or backup has OLD."""
    volume, spec = new_volume(OLD)
    copy = create(kind, volume_id=volume)
    write(spec, NEW)
    return volume, spec, copy


def boot():
    return create("server", "ACTIVE", name="s", flavorRef="small", imageRef=OLD_IMAGE)


def new_server(prepare=lambda server: None):
    """A stopped server. `prepare` finds OLD on its disk."""
    server = boot()
    act("server", server, "os-stop")
    settle("server", server, "SHUTOFF")

    # A clone is mirrored only with its parent.
    spec = f"vms/{server}_disk"
    with open_image(spec) as image:
        image.flatten()
    prepare(server)
    write(spec, NEW)
    return server, spec


def delete_volume():
    volume, spec = new_volume()
    return deletion(spec, "volume", volume)


def unmanage_volume():
    volume, spec = new_volume()
    return Victim(spec, lambda: act("volume", volume, "os-unmanage"))


def revert_volume():
    volume, spec, snapshot = volume_with("snapshot")
    return Victim(spec, lambda: act("volume", volume, "revert", {"snapshot_id": snapshot}), rests("volume", volume), OLD)


def reimage_volume():
    volume, spec = new_volume()
    return Victim(spec, lambda: act("volume", volume, "os-reimage", {"image_id": OLD_IMAGE}), rests("volume", volume), OLD)


def restore_volume():
    volume, spec, backup = volume_with("backup")
    path = f"{volumes.root}/backups/{backup}/restore"
    return Victim(spec, lambda: cloud.ok("POST", path, {"restore": {"volume_id": volume}}), rests("volume", volume), OLD)


def move_volume():
    volume, spec = new_volume()
    retype = {"new_type": "far", "migration_policy": "on-demand"}
    return Victim(spec, lambda: act("volume", volume, "os-retype", retype), rests("volume", volume), NEW, volume)


def swap_volume():
    attached, _ = new_volume(OLD)
    path = f"{cloud.paths['server']}/{boot()}/os-volume_attachments"
    cloud.ok("POST", path, {"volumeAttachment": {"volumeId": attached}})
    settle("volume", attached, "in-use")

    volume, spec = new_volume()
    body = {"volumeAttachment": {"volumeId": volume}}
    return Victim(spec, lambda: cloud.ok("PUT", f"{path}/{attached}", body), rests("volume", volume), OLD, volume)


def restore_in_place():
    name = uuid.uuid4().hex
    spec = f"disks/{name}"
    rbd.RBD().create(pools["disks"], name, 16 * MIB)
    write(spec, OLD)
    loligo("backup", "create", f"rbd:{spec}")
    backup = newest_backup(spec)

    write(spec, NEW)
    return Victim(spec, lambda: command("backup", "restore", backup, "--in-place"), result=OLD)


def roll_back():
    def take_snapshot(server):
        cloud.ok("POST", f"/compute/servers/{server}/snapshots", {"snapshot": {"name": "old"}})
        settle("server", server, "SHUTOFF")

    server, spec = new_server(take_snapshot)
    [snapshot] = cloud.ok("GET", f"/compute/servers/{server}/snapshots")["snapshots"]
    path = f"/compute/servers/{server}/snapshots/{snapshot['id']}/rollback"
    return Victim(spec, lambda: cloud.ok("POST", path, {"stop": True}), rests("server", server), OLD)


def delete_disk():
    server, spec = new_server()
    return deletion(spec, "server", server)


def rebuild_disk():
    server, spec = new_server()
    return Victim(
        spec, lambda: act("server", server, "rebuild", {"imageRef": OLD_IMAGE}), rests("server", server), OLD, is_new_disk=True
    )


def revert_resize():
    def resize(server):
        act("server", server, "resize", {"flavorRef": "large"})
        settle("server", server, "VERIFY_RESIZE")

    server, spec = new_server(resize)
    return Victim(spec, lambda: act("server", server, "revertResize"), rests("server", server), OLD)


def delete_snapshot():
    _, spec, snapshot = volume_with("snapshot")
    path = f"{cloud.paths['snapshot']}/{snapshot}"

    def is_over():
        has_failed = (
            cloud.ask("GET", f"{volumes.root}/messages/{snapshot}", headers={"openstack-api-version": "volume 3.3"})[0] == 200
        )
        return has_failed or status("snapshot", snapshot) == "gone"

    return Victim(spec, lambda: cloud.ok("DELETE", path), is_over)


def unmanage_snapshot():
    _, spec, snapshot = volume_with("snapshot")
    return Victim(spec, lambda: act("snapshot", snapshot, "os-unmanage"))


def delete_backup():
    volume, _ = new_volume()
    backup = create("backup", volume_id=volume)
    victim = deletion(f"backups/volume-{volume}.backup.{backup}", "backup", backup)

    # Its image stays if that has other snapshots.
    victim.is_over = lambda: status("backup", backup) == "gone"
    return victim


def delete_image():
    image = volumes.upload("large", LARGE_FILE)
    return deletion(f"images/{image}", "image", image)


def trash_stray():
    name = f"volume-{uuid.uuid4()}"
    rbd.RBD().create(pools["volumes"], name, 16 * MIB)
    write(f"volumes/{name}", NEW)
    return Victim(f"volumes/{name}", lambda: command("backup", "check", "--mend"), result=None)


ACTIONS = {
    "DeleteVolume": delete_volume,
    "UnmanageVolume": unmanage_volume,
    "RevertVolume": revert_volume,
    "ReimageVolume": reimage_volume,
    "RestoreVolume": restore_volume,
    "MoveVolume": move_volume,
    "SwapVolume": swap_volume,
    "RestoreInPlace": restore_in_place,
    "RollBack": roll_back,
    "DeleteDisk": delete_disk,
    "RebuildDisk": rebuild_disk,
    "RevertResize": revert_resize,
    "DeleteSnapshot": delete_snapshot,
    "UnmanageSnapshot": unmanage_snapshot,
    "DeleteBackup": delete_backup,
    "DeleteImage": delete_image,
    "TrashStray": trash_stray,
}
