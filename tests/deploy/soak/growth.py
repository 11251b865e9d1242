"""Whether daemons grow: their memory, descriptors and threads, by quarters of the run."""

import statistics
import threading
import time
from collections import defaultdict
from pathlib import Path

# A figure may exceed the earlier one by a tenth, and by this much.
SLACK = {"MiB": 8, "descriptors": 16, "threads": 4}


def measure(process):
    """The kind of a daemon, and its figures. Memory leaves out mapped files, which the kernel takes back."""
    if (process / "exe").readlink().name != "loligo":
        return None
    status = dict(line.split(":", 1) for line in (process / "status").read_text().splitlines())
    unit = (process / "cgroup").read_text().split(".service")[0].rsplit("/", 1)[-1].split("@")[0]
    figures = int(status["RssAnon"].split()[0]) / 1024, len(list((process / "fd").iterdir())), int(status["Threads"])
    return (unit, figures) if unit.startswith(("ceph-", "loligo-")) and "lab" not in unit else None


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
                except (OSError, KeyError):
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
