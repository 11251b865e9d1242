"""Load balancers in netlab's cloud: their API, and members that are network namespaces."""

import contextlib
import socket
import threading
import time
from collections.abc import Callable
from socket import SOCK_DGRAM, SOCK_STREAM
from typing import Any

from netlab import PATIENCE, TAG, Json, Lab, new_socket, sh, tap, wait

API = "/load-balancer/v2/lbaas"
PLURALS = {"l7policy": "l7policies"}


def background(work: Callable[..., None], *args: Any) -> None:
    threading.Thread(target=work, args=args, daemon=True).start()


class BalancerLab(Lab):
    def subnet(self, cidr: str, network: str | None = None) -> Json:
        network = network or self.make("network")["id"]
        return self.make("subnet", network_id=network, cidr=cidr, ip_version=6 if ":" in cidr else 4)

    def guest(self, name: str, host: str, *subnets: Json, **fields: Any) -> Json:
        fixed = [{"subnet_id": subnet["id"]} for subnet in subnets]
        port = self.make("port", name=name, network_id=subnets[0]["network_id"], fixed_ips=fixed, **fields)
        port["ips"] = [fixed["ip_address"] for fixed in port["fixed_ips"]]
        sh("wire", f"ip netns add {name}; ip -n {host} link add {tap(port)} type veth peer name eth0 netns {name}")
        self.bind(port, host)
        self.until("port", port, "ACTIVE")
        sh(name, f"ip link set lo up; ip link set eth0 address {port['mac_address']} mtu 1450 up")
        for subnet, address in zip(subnets, port["ips"], strict=True):
            flag = "nodad" if ":" in address else ""
            sh(name, f"""ip address add {address}/{subnet["cidr"].split("/")[1]} dev eth0 {flag}
                ip route add default via {subnet["gateway_ip"]}""")
        return port

    def open_group(self) -> str:
        group = self.make("security_group", name="open")["id"]
        for ethertype in "IPv4", "IPv6":
            self.make("security_group_rule", security_group_id=group, direction="ingress", ethertype=ethertype)
        return group

    def api(self, method: str, path: str, body: Json | None = None) -> Json:
        return self.cloud.ok(method, f"{API}/{path}", body)

    def create(self, kind: str, under: str = "", **fields: Any) -> Json:
        return self.api("POST", under + PLURALS.get(kind, kind + "s"), {kind: fields})[kind]

    def show(self, balancer: Json) -> Json:
        return self.api("GET", f"loadbalancers/{balancer['id']}")["loadbalancer"]

    def active(self, balancer: Json) -> Json:
        """Waits until the host has applied the last change."""
        end = time.monotonic() + 20 * PATIENCE
        while (now := self.show(balancer))["provisioning_status"] != "ACTIVE":
            assert now["provisioning_status"] != "ERROR" and time.monotonic() < end, now
            time.sleep(0.005)
        return now

    def members(self, pool: str) -> dict[str, Json]:
        return {member["name"]: member for member in self.api("GET", f"pools/{pool}/members")["members"]}

    def await_health(self, pool: str, **wanted: str) -> None:
        def health() -> dict[str, str]:
            return {name: member["operating_status"] for name, member in self.members(pool).items() if name in wanted}

        wait("the members' health", health, wanted, 20 * PATIENCE)

    def holders(self, balancer: Json) -> list[str]:
        """The hosts that have its namespace."""
        spaces = sh("wire", "ls /run/netns").split()
        return [host for host in self.commands if f"{TAG}{host}-balancer-{balancer['id']}" in spaces]


class Server:
    """Port 80 answers HTTP with the name and the request's head, 81 is for monitors, and UDP 53 says the name."""

    def __init__(self, name: str) -> None:
        self.name, self.is_healthy, self.sockets = name, True, []
        self.start()

    def start(self) -> None:
        for kind, port in (SOCK_STREAM, 80), (SOCK_STREAM, 81), (SOCK_DGRAM, 53):
            made = new_socket(self.name, kind, port, "::")
            made.settimeout(None)
            self.sockets.append(made)
            if kind == SOCK_STREAM:
                made.listen(128)
            background(self.accept if kind == SOCK_STREAM else self.echo, made)

    def stop(self) -> None:
        while self.sockets:
            with self.sockets.pop() as made, contextlib.suppress(OSError):
                made.shutdown(socket.SHUT_RDWR)

    def accept(self, listener: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while True:
                background(self.answer, listener.accept()[0])

    def answer(self, connection: socket.socket) -> None:
        with connection, contextlib.suppress(OSError):
            head = b""
            while not head.endswith(b"\r\n\r\n") and (more := connection.recv(4096)):
                head += more
            status = 200 if self.is_healthy or connection.getsockname()[1] == 80 else 503
            body = self.name.encode() + b"\n" + head
            connection.sendall(b"HTTP/1.0 %d OK\r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body))

    def echo(self, receiver: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while sender := receiver.recvfrom(64)[1]:
                receiver.sendto(self.name.encode(), sender)


def connect(client: str, address: str, port: int, seconds: float = 10 * PATIENCE, kind: int = SOCK_STREAM) -> socket.socket:
    made = new_socket(client, kind, address="::" if ":" in address else "0.0.0.0")
    made.settimeout(seconds)
    made.connect((address, port))
    return made


def fetch(client: str, address: str, port: int, path: str = "/", *headers: str, seconds: float = 10 * PATIENCE) -> str:
    """The whole response."""
    with connect(client, address, port, seconds) as connection:
        connection.sendall("\r\n".join([f"GET {path} HTTP/1.0", *headers, "", ""]).encode())
        return connection.makefile("rb").read().decode(errors="replace")


def who(client: str, address: str, port: int, *request: str, seconds: float = 10 * PATIENCE) -> str | None:
    """The member that answers, if any does."""
    try:
        return fetch(client, address, port, *request, seconds=seconds).partition("\r\n\r\n")[2].split("\n")[0]
    except OSError:
        return None
