"""The steps of released_cloud_backups.sh: released_cloud.py STEP FOLDER."""

import os
import sys
from pathlib import Path

from harness.backups import SERVERS, Store, User, assert_has, write
from harness.cloud import Json
from harness.cluster import Cluster, loligo
from harness.wait import wait_until

SMALL = "--osds 1 --osd-size 8G"
UEFI = {"hw_firmware_type": "uefi", "hw_machine_type": "q35"}
ROOT_MARK = 1
DATA_MARK = 2


def use(folder: Path) -> Cluster:
    cluster = Cluster(folder)
    os.environ["CEPH_CONF"] = str(cluster.conf)
    return cluster


def only_server(admin: User) -> Json:
    [server] = admin.all("server")
    return admin.find("server", server["id"])


def disks_of(admin: User, server: str) -> list[str]:
    """The RBD images of its root disk and its volume."""
    [listed] = [found for found in admin.ok("GET", "/compute/operator/disks")["servers"] if found["id"] == server]
    return [f"{disk['pool']}/{disk['image']}" for disk in listed["disks"]]


def assert_has_marks(admin: User, server: str) -> None:
    root, data = disks_of(admin, server)
    assert_has(root, ROOT_MARK)
    assert_has(data, DATA_MARK)


def save(folder: Path, store: Store) -> None:
    cluster = use(folder / "old")
    cluster.up(SMALL)
    cluster.configure_cloud("[identity]\npassword_hash_rounds = 4")
    cluster.up("--cloud --empty --fake-hypervisor --steward")

    admin = User.administrator(cluster.dir)
    admin.add_flavor()
    server = admin.new_server("web", [admin.new_volume("data")], UEFI, metadata={"role": "shop"})
    write(f"vms/{server}_disk", ROOT_MARK)
    write(admin.images_of(server)[0], DATA_MARK)

    store.backup("store add here")
    store.backup("create cloud")
    cluster.down()


def restore_all(folder: Path, store: Store) -> None:
    cluster = use(folder / "new")
    cluster.up(SMALL, "--fake-hypervisor", "--no-steward", "--restore-from", store.folder, "--key-file", store.key)

    admin = User.administrator(cluster.dir)
    assert_has_marks(admin, only_server(admin)["id"])
    cluster.down()


def restore_server(folder: Path, store: Store) -> None:
    cluster = use(folder / "old")
    cluster.up()
    wait_until("all daemons to announce their level", lambda: "waits for" not in loligo("finalize --dry-run --dir", cluster.dir))
    loligo("finalize --dir", cluster.dir)

    admin = User.administrator(cluster.dir)
    saved = only_server(admin)
    backup = store.newest(f"server:{saved['id']}")

    admin.act(saved["id"], "os-stop", "SHUTOFF")
    for disk in disks_of(admin, saved["id"]):
        write(disk, 9)
    store.backup("restore", backup, "--in-place")
    assert_has_marks(admin, saved["id"])

    admin.ok("DELETE", f"{SERVERS}/{saved['id']}")
    wait_until("the server to go", lambda: not admin.all("server"))
    store.backup("restore", backup, "--new", "--openrc", cluster.dir / "openrc")

    again = only_server(admin)
    assert_has_marks(admin, again["id"])
    for field in "name", "metadata", "addresses":
        assert again[field] == saved[field], field
    assert "uefi" in loligo("hardware --dir", cluster.dir, "web")

    # The store now has backups of both programs.
    store.backup("create cloud")
    store.backup("verify")
    store.restic("check --read-data")


STEPS = {"save": save, "restore-all": restore_all, "restore-server": restore_server}

if __name__ == "__main__":
    step, folder = sys.argv[1], Path(sys.argv[2])
    STEPS[step](folder, Store(folder / "store", folder / "key"))
