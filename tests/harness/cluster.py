"""A folder of `loligo up`, and its daemons."""

import json
import re
import shutil
import signal
import tempfile
from pathlib import Path
from typing import Any

from harness import process
from harness.built import LOLIGO
from harness.process import Word, arguments, run
from harness.wait import wait_for, wait_until


def loligo(*words: Word, **options: Any) -> str:
    """Our program. Like stock's, its commands find their cluster by CEPH_CONF."""
    return run(LOLIGO, *arguments(*words), **options)


def loligo_refuses(code: int, pattern: str, *words: Word, **options: Any) -> str:
    return process.refused(code, pattern, LOLIGO, *arguments(*words), **options)


def read_exports(file: Path) -> dict[str, str]:
    """The variables of an `openrc` or `s3rc`."""
    pairs = re.findall(r"^export (\w+)=(.*)$", file.read_text(), re.MULTILINE)
    return {name: value.strip("'") for name, value in pairs}


class Cluster:
    """Nothing runs before `up`. Daemons have the names of their pid files, such as `osd.0` and `cloud`."""

    def __init__(self, folder: Path | None = None) -> None:
        # Sockets lie below this folder, so its path must be short.
        self.dir = folder or Path(tempfile.mkdtemp(prefix="loligo.", dir="/tmp"))
        self.conf = self.dir / "ceph.conf"
        self.killed: set[str] = set()

    def up(self, *words: Word, **options: Any) -> str:
        """Makes the cluster, adds to it, or starts what was killed."""
        flags = arguments(*words) if words else []
        printed = loligo("up --dir", self.dir, *flags, **options)
        self.killed.clear()
        return printed

    def configure_cloud(self, options: str) -> None:
        """Adds to `cloud.conf`, after the first `up`. The cloud reads that file when it starts."""
        (self.dir / "cloud").mkdir(mode=0o700, exist_ok=True)
        with open(self.dir / "cloud/cloud.conf", "a") as conf:
            conf.write(f"\n{options}\n")

    def down(self) -> None:
        self.killed.update(self.daemons())
        loligo("down --dir", self.dir)

    def remove(self) -> None:
        process.attempt(LOLIGO, "down", "--dir", self.dir)
        shutil.rmtree(self.dir)

    def ceph(self, *words: Word, **options: Any) -> str:
        """Our `ceph`, which starts in a hundredth of the time of stock's."""
        return loligo("ceph -c", self.conf, *arguments(*words), **options)

    def query(self, *words: Word) -> Any:
        return json.loads(self.ceph(*words, "--format", "json"))

    def health_checks(self) -> dict[str, list[str]]:
        """The lines of each check."""
        checks = self.query("health detail")["checks"]
        return {code: [line["message"] for line in check["detail"]] for code, check in checks.items()}

    def create_pool(self, name: str, *kind: Word, pgs: int = 4, application: str = "rbd") -> None:
        self.ceph("osd pool create", name, pgs, pgs, *kind, "--autoscale-mode", "off")
        self.ceph("osd pool application enable", name, application)

    def remove_pool(self, name: str) -> None:
        self.ceph("osd pool rm", name, name, "--yes-i-really-really-mean-it")

    def daemons(self) -> list[str]:
        return sorted(file.stem for file in self.dir.glob("run/*.pid"))

    def pid(self, daemon: str) -> int:
        return int((self.dir / "run" / f"{daemon}.pid").read_text())

    def log(self, daemon: str) -> str:
        return (self.dir / "log" / f"{daemon}.log").read_text(errors="replace")

    def kill(self, *daemons: str, by: signal.Signals = signal.SIGKILL) -> None:
        """Ends daemons at once. `up` starts them again."""
        self.killed.update(daemons)
        process.kill(*map(self.pid, daemons), by=by)

    def start(self, daemon: str, *flags: Word) -> None:
        """Starts one monitor or OSD, without waiting for it to serve."""
        kind, name = daemon.split(".")
        loligo(kind, "-i", name, "-c", self.conf, *flags)
        self.killed.discard(daemon)

    def crashed(self) -> list[str]:
        """The daemons that have ended although the test did not kill them."""
        expected = [daemon for daemon in self.daemons() if daemon not in self.killed]
        return [daemon for daemon in expected if not process.is_running(self.pid(daemon))]

    def wait_until_down(self, osd: int) -> None:
        def is_down() -> bool:
            return any(info["osd"] == osd and not info["up"] for info in self.query("osd dump")["osds"])

        wait_until(f"osd.{osd} to be marked down", is_down)

    def wait_until_active(self, *osds: str) -> None:
        def is_active(osd: str) -> bool:
            status = process.attempt(LOLIGO, "ceph", "-c", self.conf, "daemon", self.dir / "run" / f"{osd}.asok", "status")
            return status.returncode == 0 and json.loads(status.stdout)["state"] == "active"

        wait_until(f"the boot of {osds}", lambda: all(map(is_active, osds)))

    def wait_until_clean(self) -> None:
        wait_for("clean PGs", self._unclean, [])

    def _unclean(self) -> list[str]:
        osd_map = self.query("osd dump")
        pgs = self.query("pg ls").get("pg_stats") or []
        up_from = {info["osd"]: info["up_from"] for info in osd_map["osds"]}

        found = [f"osd.{info['osd']} is down" for info in osd_map["osds"] if info["in"] and not info["up"]]
        if len(pgs) != sum(pool["pg_num"] for pool in osd_map["pools"]):
            found.append(f"only {len(pgs)} PGs are reported")

        for pg in pgs:
            # A report from before an OSD's last start says nothing about now.
            is_current = all(pg["reported_epoch"] >= up_from.get(osd, 0) for osd in pg["acting"])
            if pg["state"] != "active+clean" or not is_current:
                found.append(f"{pg['pgid']} was {pg['state']} in epoch {pg['reported_epoch']}")

        return found

    def deep_scrub(self, pg: str) -> str:
        """The PG's state after a deep scrub."""

        def stats() -> dict[str, Any]:
            return next(stats for stats in self.query("pg ls")["pg_stats"] if stats["pgid"] == pg)

        def state_afterwards() -> str:
            now = stats()
            has_ended = now["last_deep_scrub_stamp"] != before and "scrubbing" not in now["state"]
            return now["state"] if has_ended else ""

        before = stats()["last_deep_scrub_stamp"]
        order = [LOLIGO, "ceph", "-c", self.conf, "pg", "deep-scrub", pg]
        wait_until("the manager to take the order", lambda: process.succeeds(*order))
        return wait_until(f"the scrub of {pg}", state_afterwards)
