"""A cloud with real agents, whose hosts and guests are network namespaces. It has no storage and no libvirt.

The caller has mount and process namespaces of its own. A test takes the fixture `wire` or `module_wire`, and a script
calls `make_wire`. A process has one lab at a time.
"""

import contextlib
import ctypes
import os
import shutil
import signal
import socket
import subprocess
import tempfile
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import IO, Any

from harness.built import LOLIGO
from harness.cloud import Json, Login
from harness.process import Word, run
from harness.wait import LIMIT_SECONDS, wait_for

API = "/network/v2.0"
# An agent's tables and namespaces begin with this and its host's name.
TAG = "lab"
NAMESPACES = Path("/run/netns")
OWN_NAMESPACE = "/proc/thread-self/ns/net"
CLONE_NEWNET = 0x40000000
LIBC = ctypes.CDLL(None, use_errno=True)


def _enter(namespace: IO[str]) -> None:
    if LIBC.setns(namespace.fileno(), CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), f"cannot enter {namespace.name}")


@contextlib.contextmanager
def inside(space: str) -> Iterator[None]:
    """Sockets, threads and processes that this thread makes meanwhile stay in the namespace."""
    with open(OWN_NAMESPACE) as home, open(NAMESPACES / space) as there:
        _enter(there)
        try:
            yield
        finally:
            _enter(home)


def sh(space: str, script: str) -> str:
    with inside(space):
        return run("sh -ec", script)


def new_socket(space: str, kind: int, port: int = 0, address: str = "0.0.0.0", protocol: int = 0) -> socket.socket:
    with inside(space):
        made = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, kind, protocol)

    made.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    made.settimeout(LIMIT_SECONDS)
    made.bind((address, port))
    return made


def in_thread(work: Callable[..., None], *args: Any) -> None:
    threading.Thread(target=work, args=args, daemon=True).start()


def _identity(namespace: Path) -> tuple[int, int]:
    status = namespace.stat()
    return status.st_dev, status.st_ino


def processes_in(*spaces: str) -> list[int]:
    """Namespaces and processes that end meanwhile are left out."""
    namespaces = set()
    for space in spaces:
        with contextlib.suppress(FileNotFoundError):
            namespaces.add(_identity(NAMESPACES / space))

    found = []
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if _identity(process / "ns/net") in namespaces:
                found.append(int(process.name))

    return found


def tap(port: Json) -> str:
    return "lot-" + port["id"][:11]


def make_wire() -> None:
    """Moves this thread to the new namespace `wire`, which has a bridge at 192.0.2.254. It hides all older namespaces."""
    NAMESPACES.mkdir(exist_ok=True)
    run("mount -t tmpfs lab", NAMESPACES)
    run("ip netns add wire")
    with open(NAMESPACES / "wire") as wire:
        _enter(wire)

    sh("wire", """ip link set lo up; ip link add wire up type bridge
        ip address add 192.0.2.254/24 dev wire; ip address add 198.51.100.254/24 dev wire""")


@contextlib.contextmanager
def temporary_wire() -> Iterator[Path]:
    """`make_wire`, and a folder for a lab. Both go afterwards, with all namespaces and processes that the lab has."""
    assert not (NAMESPACES / "wire").exists(), "another lab is still there"

    def kill_the_rest() -> list[int]:
        pids = processes_in(*os.listdir(NAMESPACES))
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)

        return pids

    with open(OWN_NAMESPACE) as home:
        make_wire()
        folder = Path(tempfile.mkdtemp(prefix="lab.", dir="/tmp"))
        try:
            yield folder
        finally:
            _enter(home)
            wait_for("the end of the lab's processes", kill_the_rest, [])
            run("umount --lazy", NAMESPACES)
            shutil.rmtree(folder)


def plug(host: str, number: int) -> None:
    """Makes a namespace on the bridge."""
    sh("wire", f"ip netns add {host}; ip link add name {host} up master wire type veth peer name under netns {host}")
    sh(host, f"""ip link set lo up; ip link set under up
        ip address add 192.0.2.{number}/24 dev under; ip address add 198.51.100.{number}/24 dev under""")


class Lab:
    """The cloud is in the namespace `wire`. Host N is `hN`: 192.0.2.N, and 198.51.100.N for its tunnels."""

    def __init__(self, folder: str | Path, program: Word = LOLIGO, options: str = "") -> None:
        self.folder = Path(folder)
        self.program = program
        self.agents: dict[str, subprocess.Popen[bytes]] = {}
        self.commands: dict[str, list[Word]] = {}

        (self.folder / "cloud").mkdir(mode=0o700)
        (self.folder / "cloud/cloud.conf").write_text(f"[identity]\npassword_hash_rounds = 4\n{options}")
        self.start_cloud()

    def start_cloud(self) -> None:
        with inside("wire"):
            run(Path(self.program), "cloud", "--dir", self.folder / "cloud", "--listen", "192.0.2.254:5000")

        self.cloud = Login.administrator(self.folder / "cloud")

    def add_host(self, number: int, *flags: str) -> None:
        """`start` starts its agent, with these flags."""
        host = f"h{number}"
        plug(host, number)

        folder = self.folder / host
        folder.mkdir()
        agent = self.cloud.ok("POST", "/compute/agents", {"agent": {"host": host}})["agent"]
        (folder / "secret").write_text(agent["secret"])

        self.commands[host] = [
            *[self.program, "agent", "-f", "--dir", folder, "--cloud", "http://192.0.2.254:5000/compute", "--host", host],
            *["--connect", f"qemu+unix:///system?socket={folder}/no-libvirt", "--tag", TAG + host],
            *["--tunnel-address", f"198.51.100.{number}", *flags],
        ]

    def start(self, host: str) -> None:
        with inside(host):
            self.agents[host] = subprocess.Popen(self.commands[host])

    def kill(self, host: str) -> None:
        self.agents[host].kill()
        self.agents[host].wait()

    def make(self, kind: str, **fields: Any) -> Json:
        return self.cloud.ok("POST", _collection(kind), {kind: fields})[kind]

    def get(self, kind: str, resource: Json) -> Json:
        return self.cloud.ok("GET", f"{_collection(kind)}/{resource['id']}")[kind]

    def change(self, kind: str, resource: Json, **fields: Any) -> Json:
        return self.cloud.ok("PUT", f"{_collection(kind)}/{resource['id']}", {kind: fields})[kind]

    def delete(self, kind: str, resource: Json) -> None:
        self.cloud.ok("DELETE", f"{_collection(kind)}/{resource['id']}")

    def bind(self, port: Json, host: str | None) -> None:
        self.change("port", port, **{"binding:host_id": host, "device_owner": "compute:nova"})

    def until(self, kind: str, resource: Json, status: str) -> Json:
        wait_for(f"{kind} {resource['name']} to be {status}", lambda: self.get(kind, resource)["status"], status)
        return self.get(kind, resource)

    def flat_network(self, physical: str, is_external: bool = False) -> str:
        provider = {"provider:network_type": "flat", "provider:physical_network": physical, "router:external": is_external}
        return self.make("network", **provider)["id"]

    def subnet(self, cidr: str, network: str | None = None, **fields: Any) -> Json:
        """Without `network`, it is in a new one."""
        network = network or self.make("network")["id"]
        return self.make("subnet", network_id=network, cidr=cidr, ip_version=6 if ":" in cidr else 4, **fields)

    def router(self, name: str, gateway_network: str, *subnets: Json) -> Json:
        router = self.make("router", name=name, external_gateway_info={"network_id": gateway_network})
        for subnet in subnets:
            self.cloud.ok("PUT", f"{API}/routers/{router['id']}/add_router_interface", {"subnet_id": subnet["id"]})

        return router

    def open_group(self) -> str:
        group = self.make("security_group", name="open")["id"]
        for ethertype in "IPv4", "IPv6":
            self.make("security_group_rule", security_group_id=group, direction="ingress", ethertype=ethertype)

        return group

    def guest(self, name: str, host: str, *subnets: Json, **fields: Any) -> Json:
        """Makes a namespace of this name. Returns its port, which has an address of each subnet in `ips`."""
        fixed_ips = [{"subnet_id": subnet["id"]} for subnet in subnets]
        port = self.make("port", name=name, network_id=subnets[0]["network_id"], fixed_ips=fixed_ips, **fields)
        port["ips"] = [fixed["ip_address"] for fixed in port["fixed_ips"]]

        sh("wire", f"ip netns add {name}; ip -n {host} link add {tap(port)} type veth peer name eth0 netns {name}")
        self.bind(port, host)
        self.until("port", port, "ACTIVE")

        sh(name, f"ip link set lo up; ip link set eth0 address {port['mac_address']} mtu 1450 up")
        for subnet, address in zip(subnets, port["ips"], strict=True):
            length = subnet["cidr"].split("/")[1]
            flag = "nodad" if ":" in address else ""
            sh(name, f"ip address add {address}/{length} dev eth0 {flag}; ip route add default via {subnet['gateway_ip']}")

        return port


def _collection(kind: str) -> str:
    return f"{API}/{kind.replace('_', '-')}s"
