"""How a guest's QEMU reaches its disks, by its monitor and by /proc."""

import json
import re
import subprocess

OUR_LIBRARY, STOCK_LIBRARY = "libloligo-client", "librbd"


def run_here(line):
    return subprocess.run(["sh", "-ec", line], check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


class Qemu:
    """The process of a running domain. `run` gives the output of a shell line on its host."""

    def __init__(self, domain, run=run_here):
        self.domain = domain
        self.run = run

    def query(self, command, **arguments):
        request = json.dumps({"execute": command, "arguments": arguments})
        return json.loads(self.run(f"virsh qemu-monitor-command {self.domain} '{request}'"))["return"]

    def io_threads(self):
        """The id of the thread that serves each virtio disk, in their order. None stands for the main loop."""
        ids = {f"/objects/{thread['id']}": thread["thread-id"] for thread in self.query("query-iothreads")}
        disks = sorted(disk["qdev"] for disk in self.query("query-block") if "virtio-disk" in disk["qdev"])
        return [ids.get(self.query("qom-get", path=disk, property="iothread")) for disk in disks]

    def wakeups(self, thread):
        return int(re.search(r"\nvoluntary_ctxt_switches:\s+(\d+)", self.run(f"cat /proc/{thread}/status"))[1])

    def check_disks(self, use_last_disk, library=OUR_LIBRARY):
        """Only this library is mapped, each disk has an I/O thread, and the last one's works when the disk does."""
        threads = self.io_threads()
        assert all(threads), f"FAILED: a disk has no I/O thread: {threads}"

        mapped = self.run(f"grep -oE '{OUR_LIBRARY}|{STOCK_LIBRARY}' /proc/{threads[-1]}/maps | sort -u")
        assert mapped == library, f"FAILED: QEMU has mapped {mapped!r}"

        before = self.wakeups(threads[-1])
        use_last_disk()
        assert self.wakeups(threads[-1]) > before, "FAILED: the I/O thread has slept through its disk's work"
