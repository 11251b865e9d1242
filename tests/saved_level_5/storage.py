"""The OSDs' deltas and ranges of log entries, the monitors' new keys, and the marks on RBD's images."""

import shutil
import signal
import struct

from harness.built import LOLIGO
from harness.cloud import Json
from harness.cluster import loligo, loligo_refuses
from harness.process import Background, arguments, attempt, run_bytes
from harness.releases import pattern
from harness.wait import wait_for, wait_until
from saved_level_5 import osd_index
from saved_level_5.site import FOLDER, OSDS, Site, header, report

# It limps, and misses the last writes.
LATE = 2
MONITOR_KEYS = [b"osd/purged_range/", b"osd/limping/", b"auth/ciphers/service"]
IQN = "iqn.2025-01.test.saved:disk"

OBJECT_BYTES = 1 << 20
# Where each object is overwritten: before the last checkpoint, and after it.
IN_DELTA = 20 * osd_index.UNIT
IN_JOURNAL = 50 * osd_index.UNIT
OVERWRITE = pattern("overwritten", osd_index.UNIT)
OBJECTS = [f"object-{number}" for number in range(4)]


def final_content(name: str) -> bytes:
    content = bytearray(pattern(name, OBJECT_BYTES))
    for offset in IN_DELTA, IN_JOURNAL:
        content[offset : offset + len(OVERWRITE)] = OVERWRITE
    return bytes(content)


def overwrite(offset: int) -> None:
    for name in OBJECTS:
        loligo("rados -p copies put", name, "-", "--offset", offset, stdin=OVERWRITE)


class Storage:
    def __init__(self, site: Site) -> None:
        self.site = site
        self.cluster = site.cluster

    def affinity(self) -> float:
        return self.cluster.query("osd dump")["osds"][LATE]["primary_affinity"]

    def create_pool_of_copies(self, name: str, pgs: int) -> None:
        self.cluster.create_pool(name, pgs=pgs)
        self.cluster.ceph("osd pool set", name, "size", 3)
        self.cluster.ceph("osd pool set", name, "min_size", 2)
        self.cluster.wait_until_clean()

    def fill_limping(self, background: Background) -> None:
        """The OSD stays in, because it has the only copies of some PGs."""
        ceph = self.cluster.ceph
        self.create_pool_of_copies("load", 8)
        ceph("osd primary-affinity", LATE, 0.5)
        ceph("config set mon mon_osd_limp_probation 86400")
        ceph("config set mon mon_osd_limp_grace 5")
        ceph(f"config set osd.{LATE} osd_journal_inject_delay 0.5")

        load = background.start("load", LOLIGO, *arguments("rados -p load bench 3600 write -b 512 -t 4 --no-cleanup"))
        wait_for("the affinity of the slow OSD", self.affinity, 0)
        load.kill()

        ceph(f"config rm osd.{LATE} osd_journal_inject_delay")
        ceph("config rm mon mon_osd_limp_grace")
        self.cluster.remove_pool("load")

    def fill_images(self) -> None:
        self.cluster.create_pool("disks", pgs=1)
        self.cluster.create_pool("iscsi", pgs=1)
        loligo("rbd create disks/exported --size 1M")
        loligo("iscsi export add", IQN, "disks/exported")

        # Each snapshot that stays parts two ranges of purged ones.
        for number in range(6):
            loligo(f"rbd snap create disks/exported@{number}")
        for number in [1, 2, 4]:
            loligo(f"rbd snap rm disks/exported@{number}")
        wait_for("the snapshots to be purged", self.purge_queue, [])

    def purge_queue(self) -> list[Json]:
        return self.cluster.query("osd dump")["removed_snaps_queue"]

    def fill_rebuilt(self) -> None:
        """A monitor finds that its store is outdated, and is rebuilt."""
        cluster = self.site.rebuilt
        monitor = cluster.dir / "mon/ceph-a"
        cluster.up("--osds 1 --osd-size 256M")
        cluster.down()
        shutil.copytree(monitor, cluster.dir / "outdated")

        cluster.up()
        for name in ["first", "second", "third"]:
            cluster.create_pool(name, pgs=1)
        cluster.wait_until_clean()
        cluster.down()

        shutil.rmtree(monitor)
        (cluster.dir / "outdated").rename(monitor)
        attempt(LOLIGO, "up", "--dir", cluster.dir, "--no-wait")
        wait_until("the mark of the outdated store", (monitor / "store.db/outdated").exists)
        cluster.down()

        shutil.copytree(monitor, cluster.dir / "outdated")
        shutil.rmtree(monitor / "store.db")
        loligo("mon rebuild --dir", cluster.dir)
        cluster.up()

    def checkpoint(self) -> None:
        self.cluster.kill(*OSDS, by=signal.SIGTERM)
        self.start_osds()

    def start_osds(self) -> None:
        for osd in OSDS:
            self.cluster.start(osd)
        self.cluster.wait_until_active(*OSDS)
        self.cluster.wait_until_clean()

    def fill(self, background: Background) -> None:
        self.cluster.ceph("mon set auth_service_cipher aes256k")
        self.fill_limping(background)
        self.fill_images()
        self.fill_rebuilt()

        self.create_pool_of_copies("copies", 1)
        for name in OBJECTS:
            loligo("rados -p copies put", name, "-", stdin=pattern(name, OBJECT_BYTES))
        self.checkpoint()

    def interrupt(self) -> None:
        overwrite(IN_DELTA)
        self.checkpoint()

        self.cluster.kill(f"osd.{LATE}")
        self.cluster.wait_until_down(LATE)
        overwrite(IN_JOURNAL)
        self.cluster.kill("osd.0", "osd.1", "mon.a")

    def check_files(self) -> None:
        """While no daemon runs."""
        monitor = (FOLDER / "mon/ceph-a/store.db/state.redb").read_bytes()
        assert [key for key in MONITOR_KEYS if key not in monitor] == []

        index = osd_index.read(FOLDER / "osd/ceph-0")
        assert any(key.startswith(osd_index.DELTA_SEGMENT) for key in index), "the store has no deltas"

        # A PG's log is in the omap. Each overwrite's entry has its range of one unit.
        first = IN_DELTA // osd_index.UNIT
        dirty = struct.pack("<?II", True, first, first + 1)
        entries = [value for key, value in index.items() if key.startswith(osd_index.OMAP) and dirty in value]
        assert len(entries) >= len(OBJECTS)

        rebuilt = self.site.rebuilt
        loligo_refuses(1, "outdated", "mon -f -i a -c", rebuilt.conf, "--mon-data", rebuilt.dir / "outdated")

    def check_recovery(self) -> None:
        """After the first start. Only the ranges in the others' logs spare the late OSD whole copies."""
        self.cluster.wait_until_clean()
        counters = [report("ceph daemon", FOLDER / f"run/{osd}.asok", "perf", "dump")["osd"] for osd in OSDS]
        assert sum(osd["recovery_ops_partial"] for osd in counters) >= len(OBJECTS)

    def show(self) -> Json:
        return {
            "affinity": self.affinity(),
            "cipher": self.cluster.query("mon dump")["auth_service_cipher"],
            "snapshots": [snapshot["name"] for snapshot in report("rbd snap ls disks/exported --format json")],
            "rebuilt": self.site.rebuilt.ceph("config-key get steward/rebuilt"),
        }

    def use(self, background: Background) -> None:
        for name in OBJECTS:
            assert run_bytes(LOLIGO, "rados", "-p", "copies", "get", name, "-") == final_content(name)
        assert self.cluster.deep_scrub(self.cluster.query("osd map copies any")["pgid"]) == "active+clean"

        assert loligo("rados -p disks getxattr", header("disks/exported"), "loligo.iscsi_export") == IQN

        # Only the record has the former affinity.
        assert "OSD_LIMPING" in self.cluster.health_checks()
        self.cluster.ceph("config set mon mon_osd_limp_probation 1")
        wait_for("the affinity of the OSD that is well again", self.affinity, 0.5)
