"""See leftovers.sh."""

import json
import os
import time
from pathlib import Path

from o_http import IMAGES, Cloud, openrc, same
from stewards import T, ceph, loligo, run, run_on_schedule, say

OWN = os.environ["OWN"]
SERVERS = "/compute/v2.1/servers"
NEVER = ["--when", "every 5000w"]


def in_new_project():
    """The administrator, in another project than the steward's."""
    project = admin.ok("POST", "/identity/v3/projects", {"project": {"name": "shop"}})["project"]["id"]
    [user] = admin.ok("GET", "/identity/v3/users?name=admin")["users"]
    [role] = admin.ok("GET", "/identity/v3/roles?name=admin")["roles"]
    admin.ok("PUT", f"/identity/v3/projects/{project}/users/{user['id']}/roles/{role['id']}")

    login = openrc(OWN) | {"OS_PROJECT_NAME": "shop"}
    Path(T, "openrc").write_text("".join(f"export {name}={value}\n" for name, value in login.items()))
    return Cloud(T)


def fill(volume, byte):
    run("qemu-io", "-f", "raw", f"rbd:volumes/volume-{volume}", "-c", f"write -P {byte} 5M 64k")


def assert_filled(volume, byte):
    run("qemu-io", "-f", "raw", "-r", f"rbd:volumes/volume-{volume}", "-c", f"read -P {byte} 5M 64k")


def new_volume(name):
    cloud.ok("POST", cloud.paths["volume"], {"volume": {"name": name, "size": 1}})
    return cloud.until("volume", name, "available")["id"]


def new_server(name):
    cloud.ok("POST", SERVERS, {"server": {"name": name, "flavorRef": "small", "imageRef": image}})
    return cloud.until("server", name, "ACTIVE")["id"]


def await_next_second():
    """Runs are told apart by their second."""
    time.sleep(1 - time.time() % 1)


def an_interrupted_runs_image_goes_to_the_servers_project():
    """Release 0.5 takes an image as the steward's project, and then gives it away. This one was killed in between."""
    server = new_server("photographed")
    loligo("schedule", "add", "snaps", "snapshot", f"server:{server}", *NEVER, "--keep", "last=2")
    name = {"loligo_schedule": "scheduled-snaps-2001-01-01-00_00_00_UTC"}
    cloud.ok("POST", f"{SERVERS}/{server}/action", {"createImage": {"name": "former", "metadata": name}})
    cloud.until("image", "former", "active")
    cloud.until("server", server, "ACTIVE")
    [orphan] = cloud.ok("GET", f"{IMAGES}?instance_uuid={server}")["images"]

    patch = json.dumps([{"op": "replace", "path": "/owner", "value": admin.project}]).encode()
    content_type = {"content-type": "application/openstack-images-v2.1-json-patch"}
    same(cloud.ask("PATCH", f"{IMAGES}/{orphan['id']}", patch, content_type)[0], 200)

    def owners():
        return [image["owner"] for image in cloud.ok("GET", f"{IMAGES}?instance_uuid={server}")["images"]]

    await_next_second()
    loligo("schedule", "run", "snaps")
    same(owners(), [cloud.project])

    assert run_on_schedule("snaps")["is_ok"]
    cloud.until("image", orphan["id"], "gone")
    loligo("schedule", "remove", "snaps")


def a_schedule_that_leaves_the_cluster_file_takes_its_snapshots_along():
    """`deploy apply` gives the file's entries to `steward configure`."""
    volume = new_volume("described")
    loligo("schedule", "add", "described", "backup", f"volume:{volume}", "--store", "here", *NEVER, "--keep", "last=1")
    described = ceph("config-key", "dump", "steward/schedules/described")

    def configure(entries):
        Path(T, "entries.json").write_text(json.dumps(entries))
        loligo("steward", "configure", f"{T}/entries.json")

    def has_snapshot():
        return "loligo-backup." in loligo("rbd", "snap", "ls", f"volumes/volume-{volume}")

    configure(described)
    loligo("schedule", "run", "described")
    configure(described)
    assert has_snapshot()

    configure({})
    assert not has_snapshot()
    assert json.loads(loligo("backup", "list", "--json", volume)), "its backups stay"


def restore_all_takes_a_volume_from_its_newest_backup():
    """The newest backup of its former server has the volume too, since that server is not saved any more."""
    volume = new_volume("wandering")
    server = new_server("former")
    cloud.ok("POST", f"{SERVERS}/{server}/os-volume_attachments", {"volumeAttachment": {"volumeId": volume}})
    cloud.until("volume", volume, "in-use")
    fill(volume, 1)
    loligo("schedule", "add", "all", "backup", "cloud", "--store", "here", *NEVER, "--keep", "last=5")
    loligo("schedule", "run", "all")

    cloud.ok("DELETE", f"{SERVERS}/{server}/os-volume_attachments/{volume}")
    cloud.until("volume", volume, "available")
    fill(volume, 2)
    # Without its root disk, the server's next backup fails.
    loligo("rbd", "rename", f"vms/{server}_disk", "vms/hidden")
    await_next_second()
    assert server in loligo("schedule", "run", "all", code=1)
    same(len(json.loads(loligo("backup", "list", "--json", f"server:{server}"))), 1)

    loligo("rbd", "rename", f"volumes/volume-{volume}", "volumes/lost")
    said = loligo("backup", "restore-all")
    assert f"vms/{server}_disk is restored" in said, said
    assert_filled(volume, 2)


admin = Cloud(OWN)
cloud = in_new_project()
image = cloud.ok("POST", IMAGES, {"name": "base", "disk_format": "raw", "container_format": "bare"})["id"]
cloud.ok("PUT", f"{IMAGES}/{image}/file", b"x" * 4096)
cloud.until("image", image, "active")
cloud.ok("POST", "/compute/v2.1/flavors", {"flavor": {"name": "small", "id": "small", "ram": 64, "vcpus": 1, "disk": 0}})
loligo("backup", "store", "add", "here", "--url", f"{T}/store", "--key-file", f"{T}/key")

for test in [
    an_interrupted_runs_image_goes_to_the_servers_project,
    a_schedule_that_leaves_the_cluster_file_takes_its_snapshots_along,
    restore_all_takes_a_volume_from_its_newest_backup,
]:
    say(test.__name__.replace("_", " "))
    test()
