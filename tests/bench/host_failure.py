"""How long clients stand still when a host loses power, and what the pings cost that find it.

usage: LOLIGO=PROGRAM CLIENT_LIB=FOLDER GUEST_KERNEL=FOLDER host_failure.py FOLDER

Three hosts have a monitor and two OSDs each, and lose power in turn. For each cut, new clients log in at the monitor
that is to die. They have no setting of their own. The caller has network, mount and process namespaces of its own.
"""

import os
import sys
import time
from itertools import pairwise
from pathlib import Path
from statistics import median

from harness.built import CLIENT_LIB
from harness.kernel_guest import Guest
from harness.process import Background, run
from harness.storage_hosts import NETWORKS, POOL, StorageHosts, Writer, monitor_address
from harness.wait import wait_for, wait_until

CUTS = 10
STOCK_CUTS = 3
IDLE_SECONDS = 60
# An OSD's pings in a second, by the test of `osd_core::heartbeat`. Among six OSDs each watches two, as among three.
PINGS = {"3 OSDs": 16, "1,000 idle OSDs": 93, "1,000 busy OSDs": 464}
# A process that starts honours the long leases that the one before it may have granted.
LONGEST_LEASE_SECONDS = 16

OUR_LIBRARIES = {"LD_LIBRARY_PATH": CLIENT_LIB}
CLIENTS = {"our librbd": ("rbd", OUR_LIBRARIES), "stock's librbd": ("rbd", None), "stock's librados": ("rados", None)}
LINUX = "Linux's client"


class KernelWriter:
    """Linux's client, in an emulated guest, which chooses its monitor itself."""

    LOOP = (
        "while :; do for n in $(seq 0 31); do "
        "dd if=/dev/zero of=/dev/rbd0 bs=4096 count=1 seek=$((n * 1024)) oflag=direct && "
        "read -r now rest </proc/uptime && echo $now >>/tmp/times; usleep 100000; done; done"
    )

    def __init__(self, hosts: StorageHosts) -> None:
        Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
        run("rbd create --size 128M --image-feature layering", f"{POOL}/linux")
        self.guest = Guest(hosts)
        self.guest.boot("admin", "rbd")
        self.guest.run(f"ip route add {NETWORKS['front']}.0/24 via 192.0.2.1; modprobe rbd; rbd map {POOL}/linux")
        self.guest.run(f": >/tmp/times; ({self.LOOP}) >/dev/null 2>&1 &")
        self.last_judged = 0

    def times(self) -> list[float]:
        return [float(word) for word in self.guest.run("cat /tmp/times").split()]

    def take_longest_stall(self) -> float:
        """Since the last call, and once it has written each object again."""
        wanted = len(self.times()) + 32
        wait_until("the guest's writes", lambda: len(self.times()) >= wanted)
        times = self.times()

        stall = max(after - before for before, after in pairwise(times[self.last_judged :]))
        self.last_judged = len(times) - 1
        return stall


def report(name: str, value: float) -> None:
    print(f"{name}\t{value}", flush=True)


def wait_until_well(hosts: StorageHosts) -> None:
    hosts.wait_until_up(6)
    wait_for("the quorum", lambda: len(hosts.query("quorum_status")["quorum"]), 3)
    if not hosts.is_stock:
        hosts.wait_until_clean()
    time.sleep(LONGEST_LEASE_SECONDS)


def cut(hosts: StorageHosts, number: int, linux: KernelWriter | None) -> dict[str, float]:
    """The stall of each client."""
    host = number % 3
    background = Background(hosts.dir / "log")
    writers = {
        name: Writer(background, f"writer-{number}-{index}", api, "--mon-host", monitor_address(host), env=env)
        for index, (name, (api, env)) in enumerate(CLIENTS.items())
    }
    for writer in writers.values():
        writer.goes_on()
    if linux:
        linux.take_longest_stall()

    began = time.monotonic()
    hosts.cut_power(host)
    for writer in writers.values():
        writer.goes_on()

    stalls = {name: writer.longest_stall(began) for name, writer in writers.items()}
    if linux:
        stalls[LINUX] = linux.take_longest_stall()

    background.stop_all()
    hosts.power_on(host)
    print(f"cut {number}: {stalls}", file=sys.stderr)
    return stalls


def serves_other_osds(hosts: StorageHosts, host: int) -> bool:
    names = {session["entity_name"] for session in hosts.query("tell", f"mon.m{host}", "sessions")}
    return any(name.startswith("osd.") for name in names - set(hosts.daemons_of[host]))


def measure_cuts(hosts: StorageHosts, label: str, cuts: int, linux: KernelWriter | None) -> None:
    stalls = []
    at_leader = 0
    with_osds = 0
    for number in range(cuts):
        wait_until_well(hosts)
        at_leader += hosts.query("quorum_status")["quorum_leader_name"] == f"m{number % 3}"
        with_osds += serves_other_osds(hosts, number % 3)
        stalls.append(cut(hosts, number, linux))

    report(f"{label}: cuts", cuts)
    report(f"{label}: cuts of the leading monitor", at_leader)
    report(f"{label}: cuts of a monitor that other hosts' OSDs used", with_osds)
    for client in stalls[0]:
        report(f"{label}: {client}, median stall, s", median(each[client] for each in stalls))
        report(f"{label}: {client}, longest stall, s", max(each[client] for each in stalls))


def measure_idle(hosts: StorageHosts) -> None:
    def cpu_seconds() -> float:
        tasks = Path(f"/proc/{hosts.pid('osd.0')}/task").glob("*/schedstat")
        return sum(int(task.read_text().split()[0]) for task in tasks) / 1e9

    def sent_bytes() -> int:
        rows = [line.split() for line in run("ip netns exec h0 cat /proc/net/dev").splitlines()]
        return sum(int(row[9]) for row in rows if row[0].removesuffix(":") in NETWORKS)

    def percent_of_a_core() -> float:
        before = cpu_seconds()
        time.sleep(IDLE_SECONDS)
        return (cpu_seconds() - before) / IDLE_SECONDS * 100

    wait_until_well(hosts)
    bytes_before = sent_bytes()
    with_pings = percent_of_a_core()
    report("an idle OSD, % of a core", with_pings)
    report("an idle host with two OSDs sends, kB/s", (sent_bytes() - bytes_before) / IDLE_SECONDS / 1000)

    hosts.ceph("config set osd osd_heartbeat_host_grace 0")
    wait_until_well(hosts)
    for_each_ping = (with_pings - percent_of_a_core()) / PINGS["3 OSDs"]
    hosts.ceph("config rm osd osd_heartbeat_host_grace")
    for cluster, pings in PINGS.items():
        report(f"an OSD's pings among {cluster}, % of a core", for_each_ping * pings)


def measure(folder: Path, is_stock: bool) -> None:
    folder.mkdir()
    hosts = StorageHosts(folder, is_stock)
    os.environ["CEPH_CONF"] = str(hosts.conf)
    hosts.build([2, 2, 2])

    if is_stock:
        measure_cuts(hosts, "stock", STOCK_CUTS, None)
    else:
        measure_idle(hosts)
        linux = KernelWriter(hosts)
        measure_cuts(hosts, "loligo", CUTS, linux)
        linux.guest.close()

    hosts.remove()


if __name__ == "__main__":
    run("ip link set lo up")
    run("mkdir -p /run/netns")
    run("mount -t tmpfs netns /run/netns")
    measure(Path(sys.argv[1], "loligo"), is_stock=False)
    measure(Path(sys.argv[1], "stock"), is_stock=True)
