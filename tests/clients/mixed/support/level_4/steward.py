"""The steward's new settings, a store with backups of a bucket and of a file system, and a restore by the API."""

import os
import time

from o_http import Cloud, same, wait
from program import loligo, report, said, without

API = "/backup/v1"
# Behind a hole that takes a long blob of zeros.
ISLAND, ISLAND_OBJECT = b"island", 70
LEFT_OUT = "is without /huge"


def fill_files():
    """It needs Ceph 16's client, so it comes before the new maps."""
    import cephfs

    loligo(f"ceph fs set cephfs max_file_size {1 << 50}")
    with cephfs.LibCephFS(conffile=os.environ["CEPH_CONF"]) as fs:
        for name in [b"sparse", b"huge"]:
            fs.close(fs.open(name, "w", 0o600))
        fs.truncate(b"huge", 257 << 40)

        sparse = fs.open(b"sparse", "r+")
        fs.write(sparse, ISLAND, ISLAND_OBJECT << 22)
        fs.fsync(sparse, 0)
        fs.close(sparse)


def islands():
    rados = "rados -p cephfs.cephfs.data"
    names = [name for name in loligo(f"{rados} ls").decode().split() if name.endswith(f".{ISLAND_OBJECT:08x}")]
    return [loligo(f"{rados} get {name} -") for name in names]


class Part:
    def __init__(self, folder):
        self.folder, self.cloud = folder, Cloud(folder)

    def backup_of(self, item):
        return report(f"backup list --json {item}")[0]["id"]

    def restore_volume(self):
        cloud = self.cloud
        volume = cloud.ok("POST", cloud.paths["volume"], {"volume": {"name": "restored", "size": 1}})["volume"]["id"]
        cloud.until("volume", "restored", "available")
        loligo(f"backup create volume:{volume}")

        wait("the volume's backups", lambda: len(cloud.ok("GET", f"{API}/backups?item_id={volume}")["backups"]), 1)
        [backup] = cloud.ok("GET", f"{API}/backups?item_id={volume}")["backups"]
        restore = cloud.ok("POST", f"{API}/restores", {"backup_id": backup["id"], "mode": "in_place"})["restore"]["id"]
        wait("the restore", lambda: cloud.ok("GET", f"{API}/restores/{restore}")["restore"]["status"], "done")

    def fill(self):
        folder = self.folder
        (folder / "token").write_text("saved")
        loligo("notify name saved")
        loligo(f"notify add phone --webhook https://127.0.0.1:9/saved --format ntfy --token-file {folder}/token")
        loligo(f"backup store add saved --url {folder}/store --key-file {folder}/store.key --connections 2 --upload-limit 1GiB/s")
        loligo("schedule add saved backup bucket:saved fs:cephfs:/ --when 'monthly 1 02:30' --store saved")

        loligo("ceph fs subvolume create cephfs saved --size 1048576")
        assert LEFT_OUT in said("backup create storage", code=1)
        self.restore_volume()

    def show(self):
        return {
            "targets": report("notify list --json"),
            "stores": without(report("backup store list --json"), "verified"),
            "schedule": report("schedule list --json")["schedules"]["saved"],
            "backups": report("backup list --json manual"),
        }

    def use(self):
        loligo("backup verify")

        # A restore takes no name twice.
        copy = f"copy-{time.time_ns()}"
        before = islands()
        assert LEFT_OUT in said(f"backup restore {self.backup_of('fs:cephfs:/')} --to fs:cephfs:/{copy}", code=1)
        same(islands(), [*before, ISLAND])

        loligo(f"backup restore {self.backup_of('bucket:saved')} --to bucket:{copy}")
