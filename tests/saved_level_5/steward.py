"""Backups of a large disk and of another cluster's volume, the records of runs and restores, drills, and ACME."""

import json
import shutil
import signal

from harness.backups import API, NEVER, Store, assert_has, write
from harness.built import LOLIGO
from harness.cloud import Json
from harness.cluster import loligo, loligo_refuses
from harness.pebble import Pebble, await_new, served
from harness.process import Background
from harness.wait import wait_for, wait_until
from saved_level_5.cloud import HOST
from saved_level_5.site import FOLDER, Site, as_disk, command, header, image_id, report, xattrs

CLOUD_PORT = 15000
CLOUD_NAME = "cloud.saved.test"
# No later test must find a certificate expired, or due.
CERTIFICATE_SECONDS = 25 * 365 * 86_400

KEYS = [
    "acme/accounts/",
    "acme/certificates/cloud",
    "acme/certificates/s3",
    "acme/challenges",
    "acme/renew/",
    "acme/stewards/",
    "backup-runs/",
    "s3/acme-certificate",
    "steward/acme/settings",
    "steward/incomplete-restore",
    "steward/schedules/trial",
]

STORE = Store(FOLDER / "store", FOLDER / "store.key")


class Steward:
    def __init__(self, site: Site) -> None:
        self.site = site

    def remote_image(self, volume: str) -> str:
        return f"volumes/volume-{volume}:conf={self.site.other.conf}"

    def fill_backups(self) -> None:
        site = self.site
        loligo("rbd create disks/large --size 65G")
        write("disks/large", 1)
        remote = site.add_volume("remote", "other")
        write(self.remote_image(remote), 2)
        server = site.add_server("web", HOST, block_device_mapping_v2=[as_disk(remote)])

        # A run that leaves it out is incomplete.
        bob = site.admin.add_user("bob", "bob")
        bob.ok("POST", bob.paths["volume"], {"volume": {"name": "broken", "size": 1, "volume_type": "ceph"}})
        broken = bob.until("volume", "broken", "available")["id"]
        write(f"volumes/volume-{broken}", 1)
        site.act_on_volume(broken, "os-reset_status", status="error")

        selected = ["rbd:disks/large", f"server:{server}", f"project:{bob.project}"]
        loligo("schedule add nightly backup", *selected, "--store", "saved", *NEVER)
        loligo_refuses(1, "left out", "schedule run nightly")
        loligo("schedule add trial drill", f"server:{server}", "--store", "saved", *NEVER)

        site.admin.ok("POST", f"{API}/runs", {"server_id": server})
        wait_for(
            "the backup on request", lambda: [run["status"] for run in site.admin.ok("GET", f"{API}/runs")["runs"]], ["done"]
        )

    def fill_restore(self) -> None:
        """One image comes back, and another has lost its name."""
        for name in ["lost", "replaced"]:
            loligo(f"rbd create disks/{name} --size 8M")
            write(f"disks/{name}", 3)
        others = [f"except:pool:{pool}" for pool in self.site.cluster.query("osd pool ls")]
        STORE.backup("create storage rbd:disks/lost rbd:disks/replaced", *others)

        for name in ["lost", "replaced"]:
            loligo(f"rbd snap purge disks/{name}")
            loligo(f"rbd rm disks/{name}")
        loligo("rbd create disks/replaced --size 8M")
        STORE.refuses("disks/replaced", "restore-all")

    def fill_acme(self, background: Background) -> None:
        self.pebble = pebble = Pebble(background)
        pebble.start(certificateValidityPeriod=CERTIFICATE_SECONDS)
        shutil.copy(pebble.root_file, FOLDER / "acme-root.pem")

        names = ["--cloud", CLOUD_NAME, "--s3", "s3.saved.test"]
        command("acme set", *pebble.flags(), *names, "--http-listen", f"127.0.0.1:{pebble.http_port}")
        await_new(pebble.root_file, CLOUD_PORT, CLOUD_NAME)
        wait_until("the gateways' certificate", lambda: "s3/acme-certificate" in self.keys())

    def fill(self, background: Background) -> None:
        STORE.backup("store add saved")
        self.site.admin.await_steward()
        self.fill_backups()
        self.fill_restore()
        self.fill_acme(background)

    def keys(self) -> list[str]:
        return self.site.cluster.query("config-key ls")

    def interrupt(self, background: Background) -> None:
        """An order waits for a CA that cannot look its names up."""
        [name_server] = [process for process in background.processes if "pebble-challtestsrv" in process.args]
        name_server.send_signal(signal.SIGSTOP)
        background.start("renew", LOLIGO, "acme", "renew", "--dir", FOLDER)
        wait_until("the challenges", lambda: "acme/challenges" in self.keys())
        self.site.cluster.kill("steward")

    def check_keys(self) -> None:
        """While no steward runs."""
        keys = self.keys()
        assert [wanted for wanted in KEYS if not any(key.startswith(wanted) for key in keys)] == []
        assert '"is_incomplete":true' in self.site.cluster.ceph("config-key get steward/state")

    def manifest(self, item: str) -> Json:
        return json.loads(STORE.backup("dump", STORE.newest(item), "manifest.json"))

    def show(self) -> Json:
        schedules = report("schedule list --json")
        return {
            "schedules": {name: schedules["schedules"][name] for name in ["nightly", "trial"]},
            "backups": [STORE.backups(item) for item in ["rbd:disks/large", f"server:{self.site.id_of('server', 'web')}"]],
            "certificate": wait_until("the certificate", lambda: served(FOLDER / "acme-root.pem", CLOUD_PORT, CLOUD_NAME)),
        }

    def use_large_disk(self) -> None:
        manifest = self.manifest("rbd:disks/large")
        assert manifest["format"] == 2
        [disk] = manifest["disks"].values()
        assert "map_seal" in disk
        assert "loligo.seal" in xattrs("disks", f"rbd_object_map.{image_id('disks/large')}")

        # The next backup builds on the saved parts and the seal.
        write("disks/large", 4)
        earlier = STORE.newest("rbd:disks/large")
        loligo_refuses(1, "left out", "schedule run nightly")
        for name, backup, byte in [("earlier", earlier, 1), ("later", STORE.newest("rbd:disks/large"), 4)]:
            STORE.backup("restore", backup, "--to", f"disks/{name}")
            assert_has(f"disks/{name}", byte)

    def use_other_cluster(self) -> None:
        site = self.site
        server = site.id_of("server", "web")
        clusters = [disk.get("cluster") for disk in self.manifest(f"server:{server}")["disks"].values()]
        assert clusters == [None, site.other.ceph("fsid").strip()]

        remote = self.remote_image(site.id_of("volume", "remote"))
        write(remote, 5)
        site.admin.act(server, "os-stop", "SHUTOFF")
        STORE.backup("restore", STORE.newest(f"server:{server}"), "--in-place")
        assert_has(remote, 2)

    def use(self, background: Background) -> None:
        STORE.backup("verify")
        snapshots = json.loads(STORE.restic("snapshots --json"))
        assert all(any(tag.startswith("began=") for tag in snapshot["tags"]) for snapshot in snapshots)

        assert "INCOMPLETE" in loligo("schedule list")
        assert "loligo.restored_from" in xattrs("disks", header("disks/lost"))
        assert_has("disks/lost", 3)
        wait_until("the warning of the restore", lambda: "disks/replaced" in self.site.cluster.ceph("health detail"))

        self.use_other_cluster()
        self.use_large_disk()
