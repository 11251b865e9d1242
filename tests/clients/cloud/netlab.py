"""A cloud with real agents whose hosts and guests are network namespaces. It has no storage and no libvirt.

The caller runs in network, mount and process namespaces of its own, so nothing is left when it ends.
"""

import contextlib
import ctypes
import os
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from typing import Any

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from o_http import Cloud, wait  # noqa: E402

LOLIGO = os.environ["LOLIGO"]
PATIENCE = int(os.environ.get("PATIENCE", "1"))
IS_SHORT = "LOLIGO_LONG" not in os.environ
TAG = "lab"
CLONE_NEWNET = 0x40000000
BEGAN = time.monotonic()

Json = dict[str, Any]


def say(what: str) -> None:
    print(f"-- {time.monotonic() - BEGAN:.1f} s: {what}", flush=True)


@contextlib.contextmanager
def inside(space: str) -> Iterator[None]:
    """Sockets and processes that this thread makes meanwhile are in the namespace."""
    setns = ctypes.CDLL(None).setns
    with open("/proc/thread-self/ns/net") as home, open(f"/run/netns/{space}") as there:
        assert setns(there.fileno(), CLONE_NEWNET) == 0
        try:
            yield
        finally:
            assert setns(home.fileno(), CLONE_NEWNET) == 0


def sh(space: str, script: str) -> str:
    with inside(space):
        return subprocess.run(["sh", "-ec", script], check=True, stdout=subprocess.PIPE, text=True).stdout


def new_socket(space: str, kind: int, port: int = 0, address: str = "0.0.0.0", protocol: int = 0) -> socket.socket:
    with inside(space):
        made = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, kind, protocol)
    made.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    made.settimeout(10 * PATIENCE)
    made.bind((address, port))
    return made


def tap(port: Json) -> str:
    return "lot-" + port["id"][:11]


def make_wire() -> None:
    """This process's namespace becomes `wire`, with a bridge at 192.0.2.254."""
    setup = f"""mkdir -p /run/netns; mount -t tmpfs none /run/netns; ip netns attach wire {os.getpid()}
        ip link set lo up; ip link add wire type bridge; ip link set wire up
        ip address add 192.0.2.254/24 dev wire; ip address add 198.51.100.254/24 dev wire"""
    subprocess.run(["sh", "-ec", setup], check=True)


def plug(host: str, number: int) -> None:
    """Makes a namespace on the bridge."""
    sh("wire", f"""ip netns add {host}; ip link add name {host} type veth peer name under netns {host}
        ip link set dev {host} master wire up""")
    sh(host, f"""ip link set lo up; ip link set under up
        ip address add 192.0.2.{number}/24 dev under; ip address add 198.51.100.{number}/24 dev under""")


class Lab:
    """The cloud is in the namespace `wire`. Host N is `hN`: 192.0.2.N, and 198.51.100.N for its tunnels."""

    def __init__(self, folder: str, program: str = LOLIGO) -> None:
        self.folder = folder
        self.program = program
        self.agents: dict[str, subprocess.Popen[bytes]] = {}
        self.commands: dict[str, list[str]] = {}
        make_wire()
        self.start_cloud()

    def start_cloud(self) -> None:
        subprocess.run([self.program, "cloud", "--dir", f"{self.folder}/cloud", "--listen", "192.0.2.254:5000"], check=True)
        self.cloud = Cloud(f"{self.folder}/cloud")

    def add_host(self, number: int, *flags: str) -> None:
        host = f"h{number}"
        plug(host, number)
        folder = f"{self.folder}/{host}"
        os.mkdir(folder)
        with open(f"{folder}/secret", "w") as secret:
            secret.write(self.cloud.ok("POST", "/compute/agents", {"agent": {"host": host}})["agent"]["secret"])
        self.commands[host] = [
            *[self.program, "agent", "-f", "--dir", folder, "--cloud", "http://192.0.2.254:5000/compute", "--host", host],
            *["--connect", f"qemu+unix:///system?socket={folder}/no-libvirt", "--tag", TAG + host],
            *["--tunnel-address", f"198.51.100.{number}", *flags],
        ]

    def start(self, host: str) -> None:
        with inside(host):
            self.agents[host] = subprocess.Popen(self.commands[host])

    def make(self, kind: str, **fields: Any) -> Json:
        return self.cloud.ok("POST", f"/network/v2.0/{kind.replace('_', '-')}s", {kind: fields})[kind]

    def get(self, kind: str, thing: Json) -> Json:
        return self.cloud.ok("GET", f"/network/v2.0/{kind}s/{thing['id']}")[kind]

    def change(self, kind: str, thing: Json, **fields: Any) -> Json:
        return self.cloud.ok("PUT", f"/network/v2.0/{kind}s/{thing['id']}", {kind: fields})[kind]

    def bind(self, port: Json, host: str | None) -> None:
        self.change("port", port, **{"binding:host_id": host, "device_owner": "compute:nova"})

    def until(self, kind: str, thing: Json, status: str) -> Json:
        wait(f"{kind} {thing['name']}", lambda: self.get(kind, thing)["status"], status)
        return self.get(kind, thing)
