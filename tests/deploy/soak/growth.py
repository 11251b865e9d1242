"""Whether daemons grow: their live bytes, descriptors and threads, by quarters of the run."""

import math
import statistics
import threading
import time
from collections import defaultdict
from pathlib import Path

from harness.process import live_bytes

# A figure may exceed the earlier one by a tenth, and by this much.
# Resident memory is only printed: it depends on huge pages, and on what the allocator keeps.
SLACK = {"live MiB": 8, "descriptors": 16, "threads": 4, "resident MiB": math.inf}


def count_heaps(host):
    """From their next start on, the host's daemons count their live bytes."""
    host("""mkdir -p /etc/systemd/system.conf.d
        printf '[Manager]\\nDefaultEnvironment=LOLIGO_COUNT_HEAP=1\\n' >/etc/systemd/system.conf.d/heap.conf
        sync; systemctl set-environment LOLIGO_COUNT_HEAP=1""")


def measure(process):
    """The kind of a daemon, and its figures."""
    if (process / "exe").readlink().name != "loligo":
        return None
    status = dict(line.split(":", 1) for line in (process / "status").read_text().splitlines())
    unit = (process / "cgroup").read_text().split(".service")[0].rsplit("/", 1)[-1].split("@")[0]
    if not unit.startswith(("ceph-", "loligo-")) or "lab" in unit:
        return None

    descriptors = len(list((process / "fd").iterdir()))
    resident_mib = int(status["RssAnon"].split()[0]) / 1024
    return unit, (live_bytes(int(process.name)) / 2**20, descriptors, int(status["Threads"]), resident_mib)


class Growth(threading.Thread):
    """Roles such as the leader's move between the daemons of a kind, so the largest of each kind counts."""

    def __init__(self, seconds):
        super().__init__(daemon=True)
        self.seconds, self.samples = seconds, defaultdict(lambda: [[], [], [], []])

    def run(self):
        began = time.monotonic()
        while (quarter := int(4 * (time.monotonic() - began) / self.seconds)) < 4:
            largest = defaultdict(int)
            for process in Path("/proc").glob("[0-9]*"):
                try:
                    unit, figures = measure(process) or (None, ())
                except (OSError, LookupError):
                    continue
                for name, figure in zip(SLACK, figures, strict=False):
                    largest[unit, name] = max(largest[unit, name], figure)
            for key, figure in largest.items():
                self.samples[key][quarter].append(figure)
            time.sleep(2)
        for (unit, name), medians in self.medians().items():
            print(f"  {unit:18} {name:12}", *(f"{median:6.0f}" for median in medians), flush=True)

    def medians(self):
        return {key: [statistics.median(quarter or [0]) for quarter in self.samples[key]] for key in sorted(self.samples)}

    def check(self):
        """The last quarter's median is held against the larger one of the two before it."""
        self.join()
        grown = []
        for (unit, name), medians in self.medians().items():
            if medians[3] > 1.1 * max(medians[1:3]) + SLACK[name]:
                grown.append(f"{unit}'s {name}")
        assert {"ceph-osd", "ceph-mon", "loligo-cloud"} <= {unit for unit, _ in self.samples}, "daemons were not measured"
        assert not grown, f"these grow: {', '.join(grown)}"
