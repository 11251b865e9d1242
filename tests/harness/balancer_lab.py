"""Load balancers in the cloud of `network_lab`: their API, and members and clients that are network namespaces."""

import contextlib
import socket
from collections.abc import Callable
from pathlib import Path
from socket import SOCK_DGRAM, SOCK_STREAM
from typing import Any

from harness.cloud import Json
from harness.network_lab import NAMESPACES, TAG, Lab, in_thread, inside, new_socket, processes_in
from harness.wait import LIMIT_SECONDS, wait_for, wait_until

API = "/load-balancer/v2/lbaas"
PLURALS = {"l7policy": "l7policies"}
# HAProxy's socket for commands, in each balancer's namespace.
PROXY_SOCKET = ("127.0.0.1", 1025)
# A probe waits so long, because a member on a loaded machine answers late.
PROBE_SECONDS = 20


def pool(protocol: str, *members: Json, **fields: Any) -> Json:
    return {"protocol": protocol, "lb_algorithm": "ROUND_ROBIN", "members": members} | fields


def listener(protocol: str, port: int, default_pool: Json, **fields: Any) -> Json:
    return {"protocol": protocol, "protocol_port": port, "default_pool": default_pool} | fields


def monitor(kind: str, **fields: Any) -> Json:
    return {"type": kind, "delay": 1, "timeout": PROBE_SECONDS, "max_retries": 1} | fields


class BalancerLab(Lab):
    def api(self, method: str, path: str, body: Json | None = None) -> Json:
        return self.cloud.ok(method, f"{API}/{path}", body)

    def create(self, kind: str, under: str = "", **fields: Any) -> Json:
        return self.api("POST", under + PLURALS.get(kind, kind + "s"), {kind: fields})[kind]

    def show(self, balancer: Json) -> Json:
        return self.api("GET", f"loadbalancers/{balancer['id']}")["loadbalancer"]

    def balancer(self, subnet: Json, *listeners: Json, **fields: Any) -> Json:
        """A new one, once it is active."""
        return self.active(self.create("loadbalancer", vip_subnet_id=subnet["id"], listeners=listeners, **fields))

    def active(self, balancer: Json) -> Json:
        """Waits until the host has applied the last change."""

        def status() -> str:
            shown = self.show(balancer)
            assert shown["provisioning_status"] != "ERROR", shown
            return shown["provisioning_status"]

        wait_for("the balancer to be active", status, "ACTIVE")
        return self.show(balancer)

    def settle(self, balancer: Json) -> None:
        """Waits until the last change holds for each new connection. A replaced proxy listens until it is scheduled."""

        def listening_proxies() -> int:
            with inside(self.namespace(balancer)):
                rows = [line.split() for line in Path("/proc/thread-self/net/tcp").read_text().splitlines()]

            listening = "0A"
            return sum(row[1].endswith(f":{PROXY_SOCKET[1]:04X}") and row[3] == listening for row in rows)

        self.active(balancer)
        wait_until("the old proxies to stop listening", lambda: listening_proxies() <= 1)

    def update(self, balancer: Json, kind: str, part: str, **fields: Any) -> None:
        """Changes the balancer, or its listener or pool with the id `part`."""
        self.api("PUT", f"{kind}s/{part}", {kind: fields})
        self.settle(balancer)

    def set_members(self, balancer: Json, pool: str, members: list[Json]) -> None:
        self.api("PUT", f"pools/{pool}/members", {"members": members})
        self.settle(balancer)

    def delete_balancers(self) -> None:
        for balancer in self.api("GET", "loadbalancers")["loadbalancers"]:
            self.api("DELETE", f"loadbalancers/{balancer['id']}?cascade=true")

        wait_for("the balancers' namespaces to go", lambda: list(NAMESPACES.glob("*-balancer-*")), [])

    def members(self, pool: str) -> dict[str, Json]:
        return {member["name"]: member for member in self.api("GET", f"pools/{pool}/members")["members"]}

    def await_health(self, pool: str, **wanted: str) -> None:
        def health() -> dict[str, str]:
            return {name: member["operating_status"] for name, member in self.members(pool).items() if name in wanted}

        wait_for(f"the members to be {wanted}", health, wanted)

    def holders(self, balancer: Json) -> list[str]:
        """The hosts that have its namespace."""
        return [host for host in self.commands if (NAMESPACES / _namespace(host, balancer)).exists()]

    def namespace(self, balancer: Json) -> str:
        [host] = self.holders(balancer)
        return _namespace(host, balancer)

    def proxies(self, balancer: Json) -> list[int]:
        found = []
        for pid in processes_in(self.namespace(balancer)):
            with contextlib.suppress(OSError):
                if Path(f"/proc/{pid}/comm").read_text() == "haproxy\n":
                    found.append(pid)

        return found


def _namespace(host: str, balancer: Json) -> str:
    return f"{TAG}{host}-balancer-{balancer['id']}"


def process_status(pid: int) -> dict[str, list[str]]:
    """The words of each field."""
    lines = [line.partition(":") for line in Path(f"/proc/{pid}/status").read_text().splitlines()]
    return {field: value.split() for field, _, value in lines}


def serve_tcp(space: str, port: int, answer: Callable[[socket.socket], None]) -> socket.socket:
    """Answers each connection in a thread, until the returned socket is shut down."""

    def converse(connection: socket.socket) -> None:
        with connection, contextlib.suppress(OSError):
            answer(connection)

    def accept() -> None:
        with contextlib.suppress(OSError):
            while True:
                in_thread(converse, listening.accept()[0])

    listening = new_socket(space, SOCK_STREAM, port, "::")
    listening.settimeout(None)
    listening.listen(128)
    in_thread(accept)
    return listening


class Server:
    """Port 80 answers HTTP with the name and the request's head, 81 is for monitors, and UDP 53 says the name."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.is_healthy = True
        self.start()

    def start(self) -> None:
        datagrams = new_socket(self.name, SOCK_DGRAM, 53, "::")
        datagrams.settimeout(None)
        in_thread(self._echo, datagrams)
        self.sockets = [datagrams, serve_tcp(self.name, 80, self._answer), serve_tcp(self.name, 81, self._answer)]

    def stop(self) -> None:
        while self.sockets:
            with self.sockets.pop() as made, contextlib.suppress(OSError):
                made.shutdown(socket.SHUT_RDWR)

    def _answer(self, connection: socket.socket) -> None:
        head = b""
        while not head.endswith(b"\r\n\r\n") and (more := connection.recv(4096)):
            head += more

        status = 200 if self.is_healthy or connection.getsockname()[1] == 80 else 503
        body = self.name.encode() + b"\n" + head
        connection.sendall(b"HTTP/1.0 %d OK\r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body))

    def _echo(self, receiver: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while sender := receiver.recvfrom(64)[1]:
                receiver.sendto(self.name.encode(), sender)


def connect(client: str, address: str, port: int, seconds: float = LIMIT_SECONDS, kind: int = SOCK_STREAM) -> socket.socket:
    made = new_socket(client, kind, address="::" if ":" in address else "0.0.0.0")
    made.settimeout(seconds)
    made.connect((address, port))
    return made


def fetch(client: str, address: str, port: int, path: str = "/", *headers: str, seconds: float = LIMIT_SECONDS) -> str:
    """The whole response."""
    with connect(client, address, port, seconds) as connection:
        connection.sendall("\r\n".join([f"GET {path} HTTP/1.0", *headers, "", ""]).encode())
        return connection.makefile("rb").read().decode(errors="replace")


def who(client: str, address: str, port: int, *request: str, seconds: float = LIMIT_SECONDS) -> str | None:
    """The member that answers, if any does."""
    try:
        response = fetch(client, address, port, *request, seconds=seconds)
    except OSError:
        return None

    body = response.partition("\r\n\r\n")[2]
    return body.split("\n")[0]
