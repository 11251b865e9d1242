"""A storage cluster on hosts that are network namespaces, with a public network and a cluster network.

Host N has the ports `frontN` and `backN`, in the bridges `front` and `back`. Clients run in the caller's network.
"""

import base64
import json
import os
import signal
import struct
import sys
import time
import uuid
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path

from harness.built import LOLIGO
from harness.cluster import Cluster
from harness.process import Background, Environment, Word, attempt, is_running, run
from harness.wait import wait_for, wait_until

NETWORKS = {"front": "203.0.113", "back": "198.51.100"}
GATEWAY = f"{NETWORKS['front']}.100"
POOL = "rbd"


def new_key() -> str:
    return base64.b64encode(struct.pack("<HQH", 1, 0, 16) + os.urandom(16)).decode()


def monitor_address(host: int) -> str:
    ip = f"{NETWORKS['front']}.{10 + host}"
    return f"[v2:{ip}:3300,v1:{ip}:6789]"


class StorageHosts(Cluster):
    """With `is_stock` the daemons are Ceph's. Host N may have `mon.mN`."""

    def __init__(self, folder: Path | None = None, is_stock: bool = False) -> None:
        super().__init__(folder)
        self.is_stock = is_stock
        self.daemons_of: list[list[str]] = []
        self.osd_count = 0

    def build(self, osds: list[int], monitors: int = 3, copies: int = 3) -> None:
        """Host N gets `osds[N]` OSDs, and the first hosts get the monitors."""
        for bridge in NETWORKS:
            run(f"ip link add {bridge} address 02:00:00:00:00:fe up mtu 9000 type bridge")
        run(f"ip address add {GATEWAY}/24 dev front")

        for _ in osds:
            self.add_host()
        self._make_monitors(monitors, copies)

        for host, count in enumerate(osds):
            for _ in range(count):
                self.add_osd(host)

        self.wait_until_up(sum(osds))
        self.create_pool(POOL, pgs=32)

    def remove(self) -> None:
        self.kill(*(daemon for daemon in self.daemons() if is_running(self.pid(daemon))))
        self.mend()
        for host in range(len(self.daemons_of)):
            run("ip netns delete", f"h{host}")
            for bridge in NETWORKS:
                attempt(f"ip link delete {bridge}{host}")

        for bridge in NETWORKS:
            run("ip link delete", bridge)
        run("rm -r", self.dir)

    def add_host(self) -> int:
        host = len(self.daemons_of)
        self.daemons_of.append([])
        run(f"ip netns add h{host}")
        run(f"ip -n h{host} link set lo up")

        for bridge, network in NETWORKS.items():
            run(f"ip link add {bridge}{host} up mtu 9000 master {bridge} type veth peer {bridge} mtu 9000 netns h{host}")
            run(f"ip -n h{host} address add {network}.{10 + host}/24 dev {bridge}")
            run(f"ip -n h{host} link set {bridge} up")

        run(f"ip -n h{host} route add default via {GATEWAY}")
        return host

    def add_osd(self, host: int, options: str = "") -> None:
        osd = self.osd_count
        self.osd_count += 1
        self.daemons_of[host].append(f"osd.{osd}")
        with open(self.conf, "a") as conf:
            conf.write(f"[osd.{osd}]\ncrush location = root=default host=h{host}\n{options}\n")

        osd_uuid = str(uuid.uuid4())
        key = new_key()
        self.ceph("osd new", osd_uuid, osd, "-i", "-", stdin=json.dumps({"cephx_secret": key}))

        data = self.dir / f"osd.{osd}"
        data.mkdir()
        (data / "keyring").write_text(f"[osd.{osd}]\nkey = {key}\n")
        self.start(f"osd.{osd}", "--mkfs", "--osd-uuid", osd_uuid)
        self.start(f"osd.{osd}")

    def start(self, daemon: str, *flags: Word) -> None:
        kind, name = daemon.split(".")
        [host] = [host for host, daemons in enumerate(self.daemons_of) if daemon in daemons]
        program: list[Word] = [f"ceph-{kind}"] if self.is_stock else [LOLIGO, kind]
        run(f"nsenter --net=/run/netns/h{host}", *program, "-i", name, "-c", self.conf, *flags)
        self.killed.discard(daemon)

    def unplug(self, host: int) -> None:
        for bridge in NETWORKS:
            run(f"ip link set {bridge}{host} nomaster")

    def plug_in(self, host: int) -> None:
        for bridge in NETWORKS:
            run(f"ip link set {bridge}{host} master {bridge}")

    def cut_power(self, host: int) -> None:
        """No peer hears of the end of its processes."""
        self.unplug(host)
        self.kill(*self.daemons_of[host])

    def power_on(self, host: int) -> None:
        self.plug_in(host)
        for daemon in self.daemons_of[host]:
            self.start(daemon)

    def signal_host(self, host: int, number: signal.Signals) -> None:
        for daemon in self.daemons_of[host]:
            os.kill(self.pid(daemon), number)

    def drop(self, *matches: str) -> None:
        """The switches lose the frames that match, in nftables' words, until `mend`."""
        rules = "".join(f"{match} drop\n" for match in matches)
        run("nft -f -", stdin=f"table bridge faults {{ chain loss {{ type filter hook forward priority 0\n{rules}}}\n}}\n")

    def mend(self) -> None:
        attempt("nft delete table bridge faults")

    def down_osds(self) -> list[int]:
        return [info["osd"] for info in self.query("osd dump")["osds"] if not info["up"]]

    def ever_down(self) -> list[int]:
        return [info["osd"] for info in self.query("osd dump")["osds"] if info["down_at"] > 0]

    def wait_until_up(self, osds: int) -> None:
        wait_for("OSDs that are up", lambda: sum(info["up"] for info in self.query("osd dump")["osds"]), osds)

    def _make_monitors(self, count: int, copies: int) -> None:
        for folder in "run", "log":
            (self.dir / folder).mkdir()

        fsid = str(uuid.uuid4())
        self.conf.write_text(f"""[global]
fsid = {fsid}
mon host = {" ".join(map(monitor_address, range(count)))}
public network = {NETWORKS["front"]}.0/24
cluster network = {NETWORKS["back"]}.0/24
run dir = {self.dir}/run
crash dir = {self.dir}/log
mon data = {self.dir}/$name
osd data = {self.dir}/$name
bluestore block size = 2147483648
mon data avail crit = 1
mon data avail warn = 2
osd pool default size = {copies}
[client]
keyring = {self.dir}/keyring
[mon]
pid file = {self.dir}/run/$name.pid
log file = {self.dir}/log/$name.log
[osd]
pid file = {self.dir}/run/$name.pid
log file = {self.dir}/log/$name.log
""")

        caps = "".join(f'caps {service} = "allow *"\n' for service in ("mon", "osd", "mgr"))
        (self.dir / "keyring").write_text(f"[mon.]\nkey = {new_key()}\n{caps}[client.admin]\nkey = {new_key()}\n{caps}")
        members = [word for host in range(count) for word in ("--addv", f"m{host}", monitor_address(host))]
        run("monmaptool --create --fsid", fsid, *members, self.dir / "monmap")

        for host in range(count):
            self.daemons_of[host].append(f"mon.m{host}")
            self.start(f"mon.m{host}", "--mkfs", "--monmap", self.dir / "monmap", "--keyring", self.dir / "keyring")
            self.start(f"mon.m{host}")


class Writer:
    """A client that writes and checks blocks, one at a time. `api` is `rados` or `rbd`."""

    def __init__(self, background: Background, name: str, api: str, *flags: Word, env: Environment | None = None) -> None:
        self.background = background
        self.name = name
        program = Path(__file__).with_name("steady_writer.py")
        self.process = background.start(name, Path(sys.executable), program, api, POOL, name, *flags, env=env)

    def times(self) -> Iterator[float]:
        """When each write has ended, by `time.monotonic`."""
        text = self.background.log(self.name)
        assert self.process.poll() is None, f"{self.name} has ended: {text[-1000:]}"
        return (float(line.removeprefix("wrote ")) for line in text.split("\n")[:-1] if line.startswith("wrote "))

    def goes_on(self, writes: int = 100) -> None:
        """Waits for so many further writes, which meet all its objects."""
        now = time.monotonic()
        wait_until(f"the writes of {self.name}", lambda: sum(at > now for at in self.times()) >= writes)

    def longest_stall(self, since: float) -> float:
        return max(after - before for before, after in pairwise(self.times()) if after > since)
