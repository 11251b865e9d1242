"""Networks on three hosts, and while they change. networks.sh starts it in namespaces of its own.

Hosts and guests are network namespaces. A guest's card is a tap whose frames a thread copies to and from
the host's tap, as a hypervisor does. The host h3 has no IPv6.
"""

import contextlib
import ctypes
import errno
import fcntl
import json
import os
import platform
import select
import signal
import socket
import struct
import subprocess
import sys
import threading
import time
from pathlib import Path

LIBC = ctypes.CDLL(None, use_errno=True)
LIMIT = 15 * int(os.environ["PATIENCE"])
HOSTS = {"h1": "192.0.2.1", "h2": "192.0.2.2", "h3": "192.0.2.3"}
SERVICES, SERVICES_MAC = "169.254.169.254", "02:6c:6f:00:00:fe"
PRIVATE, FLAT, GROUP, ROUTER = (f"{c * 8}-0000-4000-8000-000000000000" for c in "abcd")
BRIDGE, ROUTER_MAC = f"lob-{PRIVATE[:11]}", "fa:16:3e:00:00:fe"
# keepalived's instances: the router id, the address, and more settings. The last has a MAC address of its own.
VIPS = [(1, "10.0.0.101", ""), (2, "fd00::102", ""), (3, "10.0.0.103", "use_vmac")]
EXPERIMENTAL = 0x88B5


def exec_without_ipv6(command):
    """A filter of system calls answers socket(AF_INET6, ...) as a kernel with ipv6.disable=1 does."""
    load, jump_if_equal, finish, refuse, allow = 0x20, 0x15, 0x06, 0x50000 | errno.EAFNOSUPPORT, 0x7FFF0000
    number = {"x86_64": 41, "aarch64": 198}[platform.machine()]
    steps = [(load, 0, 0, 0), (jump_if_equal, 0, 3, number), (load, 0, 0, 16)]
    steps += [(jump_if_equal, 0, 1, socket.AF_INET6), (finish, 0, 0, refuse), (finish, 0, 0, allow)]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    set_seccomp, filter_mode = 22, ctypes.c_ulong(2)
    assert LIBC.prctl(set_seccomp, filter_mode, struct.pack("HP", len(steps), ctypes.addressof(code))) == 0
    os.execvp(command[0], command)


@contextlib.contextmanager
def inside(namespace):
    """Sockets and processes that this thread makes meanwhile stay in the namespace."""
    with open("/proc/thread-self/ns/net") as home, open(f"/run/netns/{namespace}") as there:
        assert LIBC.setns(there.fileno(), 0) == 0
        try:
            yield
        finally:
            assert LIBC.setns(home.fileno(), 0) == 0


def run(namespace, line, check=True):
    with inside(namespace):
        done = subprocess.run(line.split(), capture_output=True, text=True, check=False)
    assert done.returncode == 0 or not check, f"{namespace}: {line}: {done.stderr}"
    return done.stdout if done.returncode == 0 else None


def ip(namespace, *lines):
    with inside(namespace):
        subprocess.run(["ip", "-batch", "-"], input="\n".join(lines) + "\n", text=True, check=True)


def add_namespace(name):
    subprocess.run(["ip", "netns", "add", name], check=True)
    ip(name, "link set lo up")


def sysctl(namespace, name, value):
    with inside(namespace):
        Path("/proc/sys/net", name).write_text(value)


def open_socket(namespace, *kind, bind=None):
    with inside(namespace):
        made = socket.socket(*kind)
    if bind:
        made.bind(bind)
    return made


def has_input(file, seconds=0):
    return bool(select.select([file], [], [], seconds)[0])


def until(what, probe):
    end = time.monotonic() + LIMIT
    while not (result := probe()):
        assert time.monotonic() < end, f"not within {LIMIT} s: {what}"
        time.sleep(0.02)
    return result


def background(work, *args):
    threading.Thread(target=work, args=args, daemon=True).start()


def answer_datagrams(listener, name):
    while True:
        data, sender = listener.recvfrom(512)
        with contextlib.suppress(OSError):
            listener.sendto(data + name.encode(), sender)


def who_answers(namespace, address, port):
    """The name of the `answer_datagrams` that is reached, if any."""
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    with open_socket(namespace, family, socket.SOCK_DGRAM) as client:
        client.sendto(b"id", (address, port))
        return client.recv(512)[2:].decode() if has_input(client, 0.3) else None


def pings(namespace, address, size=56):
    assert run(namespace, f"ping -q -c 1 -i 0.1 -w {LIMIT} -M do -s {size} {address}")


def frame_socket(namespace, device, protocol=EXPERIMENTAL):
    return open_socket(namespace, socket.AF_PACKET, socket.SOCK_RAW, 0, bind=(device, protocol))


def broadcast(source, protocol=EXPERIMENTAL, payload=bytes(46)):
    return b"\xff" * 6 + bytes.fromhex(source.replace(":", "")) + struct.pack("!H", protocol) + payload


def resolves(namespace, address):
    """Whether somebody answers ARP. With -D, arping fails when it gets an answer."""
    return run(namespace, f"busybox arping -D -q -c 1 -w 1 -I eth0 {address}", check=False) is None


class Guest:
    def __init__(self, number, host, network=PRIVATE, security=True):
        self.name, self.host, self.network = f"g{number}", host, network
        self.id, self.mac = f"{number:08}-0000-4000-8000-000000000000", f"fa:16:3e:00:00:{number:02}"
        self.ips = [f"10.0.0.{number}", f"fd00::f816:3eff:fe00:{number}"] if network == PRIVATE else [f"198.51.100.{number}"]
        self.port = {"id": self.id, "network": network, "mac": self.mac, "up": True, "ips": self.ips}
        self.port |= {"pairs": [], "security": security, "groups": [GROUP]}

    def boot(self):
        def open_tap(namespace, name):
            set_interface, tap_without_header = 0x400454CA, 0x1002
            with inside(namespace):
                tap = os.open("/dev/net/tun", os.O_RDWR)
                fcntl.ioctl(tap, set_interface, struct.pack("16sH22x", name.encode(), tap_without_header))
            return tap

        def copy(source, target):
            while True:
                frame = os.read(source, 65536)
                with contextlib.suppress(OSError):
                    os.write(target, frame)

        add_namespace(self.name)
        sysctl(self.name, "ipv6/conf/default/accept_dad", "0")
        sysctl(self.name, "ipv6/conf/default/router_solicitations", "0")
        taps = open_tap(self.host, f"lot-{self.id[:11]}"), open_tap(self.name, "eth0")
        background(copy, *taps)
        background(copy, *reversed(taps))
        ip(self.name, f"link set eth0 address {self.mac} up")
        listener = open_socket(self.name, socket.AF_INET6, socket.SOCK_DGRAM, bind=("::", 7))
        background(answer_datagrams, listener, self.name)

    def lease(self):
        """Configures the card as DHCP says, and gives the MTU."""
        said = run(self.name, f"udhcpc -i eth0 -n -q -f -t {LIMIT} -T 1 -O staticroutes -s {FOLDER}/lease")
        address, mtu, name_server, *routes = said.split()
        assert (address, name_server) == (f"{self.ips[0]}/24", SERVICES), said
        lines = [f"link set eth0 mtu {mtu}", f"address replace {address} dev eth0"]
        lines += [f"route replace {to} via {via} dev eth0" for to, via in zip(routes[::2], routes[1::2], strict=True)]
        lines += [f"address replace {own}/64 dev eth0" for own in self.ips[1:] if int(mtu) >= 1280]
        ip(self.name, *lines)
        return int(mtu)

    def is_served(self):
        """Its own host answers its requests for metadata and names, whatever it knew of its neighbours."""
        ip(self.name, "neighbour flush dev eth0")
        with open_socket(self.name) as client:
            client.settimeout(LIMIT)
            client.connect((SERVICES, 80))
            assert client.makefile().read().split()[-1] == self.id
        assert until("a name server", lambda: who_answers(self.name, SERVICES, 53)) == self.host


class Cloud:
    def __init__(self):
        self.guests = [Guest(11, "h1"), Guest(12, "h2"), Guest(13, "h3"), Guest(14, "h1", security=False)]
        self.guests += [Guest(21, "h1", FLAT), Guest(22, "h2", FLAT)]
        self.flooding, self.mtu, self.has_router, self.flat_dhcp, self.agents = False, 1450, False, True, {}

    def plan(self, host):
        def subnet(cidr, gateway, announce=None):
            return {"cidr": cidr, "gateway": gateway, "dhcp": True, "announce": announce, "dns": [], "ways": []}

        ports = [(g.mac, g.ips, g.host) for g in self.guests if g.network == PRIVATE]
        ports += [(ROUTER_MAC, ["10.0.0.1", "fd00::1"], "h2")] * self.has_router
        announce = {"mac": ROUTER_MAC, "auto": True, "other": False, "managed": False} if self.has_router else None
        private = {"id": PRIVATE, "mtu": self.mtu, "wire": {"Vxlan": 7}}
        private["subnets"] = [subnet("10.0.0.0/24", "10.0.0.1"), subnet("fd00::/64", "fd00::1", announce)]
        private["remote"] = [{"mac": mac, "ips": ips, "host": HOSTS[at]} for mac, ips, at in ports if at != host]
        flat = {"id": FLAT, "mtu": 1500, "wire": {"Bridge": "br-flat"}, "remote": []}
        flat["subnets"] = [subnet("198.51.100.0/24", "198.51.100.254") | {"dhcp": self.flat_dhcp}]
        leg = {"port": ROUTER, "network": PRIVATE, "mac": ROUTER_MAC, "ips": ["10.0.0.1/24", "fd00::1/64"]}
        router = {"id": ROUTER, "legs": [leg], "exit": None, "ways": [], "floating": []}
        rules = [{"ingress": ingress, "is_v6": is_v6} for ingress in (True, False) for is_v6 in (True, False)]
        return {
            "address": HOSTS[host],
            "flooding": self.flooding,
            "networks": [private, flat],
            "ports": [g.port for g in self.guests if g.host == host],
            "groups": [{"id": GROUP, "rules": rules, "members": []}],
            "routers": [router] * (self.has_router and host == "h2"),
        }

    def apply(self, **changes):
        """Gives each host its plan, and starts the agents that do not run."""
        vars(self).update(changes)
        for host in HOSTS:
            file = FOLDER / f"{host}.json"
            file.write_text(json.dumps(self.plan(host)))
            if host in self.agents:
                self.agents[host].send_signal(signal.SIGHUP)
                continue
            command = [sys.executable, __file__, "--without-ipv6"] * (host == "h3")
            command += [os.environ["LOLIGO"], "hostnet", "--tag", host, "--plan", file]
            with inside(host), open(FOLDER / f"{host}.log", "a") as log:
                self.agents[host] = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log)
        for host, agent in self.agents.items():
            assert has_input(agent.stdout, 2 * LIMIT) and agent.stdout.readline() == b"ready\n", f"{host} is not ready"

    def stop(self, host):
        agent = self.agents.pop(host)
        agent.terminate()
        agent.wait()


def build_hosts():
    """Each host has a wire for tunnels, a bridge to the flat network, and a stand-in for its name server."""
    (FOLDER / "resolv.conf").write_text("nameserver 127.0.0.1\n")
    (FOLDER / "lease").write_text('#!/bin/sh\n[ "$1" != bound ] || echo "$ip/$mask $mtu $dns $staticroutes"\n')
    (FOLDER / "lease").chmod(0o755)
    subprocess.run(["mount", "--bind", FOLDER / "resolv.conf", "/etc/resolv.conf"], check=True)
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", "/run/netns"], check=True)
    for name in "switch", "outsider", *HOSTS:
        add_namespace(name)
    ip("switch", "link add wire up type bridge", "link add lan up type bridge")
    ip("switch", "link add outsider up master lan type veth peer name eth0 netns outsider")
    ip("outsider", "address add 198.51.100.99/24 dev eth0", "link set eth0 up")
    for number, (host, address) in enumerate(HOSTS.items(), 1):
        ip(
            "switch",
            f"link add wire-{host} up mtu 9000 master wire type veth peer name under netns {host}",
            f"link add lan-{host} up master lan type veth peer name uplink netns {host}",
        )
        ip(host, f"address add {address}/24 dev under", "link set under mtu 9000 up")
        ip(host, "link add br-flat up type bridge", f"address add 198.51.100.{number}/24 dev br-flat")
        ip(host, f"link set uplink address fc:00:00:00:00:0{number} master br-flat up")
        background(answer_datagrams, open_socket(host, socket.AF_INET, socket.SOCK_DGRAM, bind=("127.0.0.1", 53)), host)


def guests_are_served_with_and_without_a_router(cloud):
    private = [g for g in cloud.guests if g.network == PRIVATE]
    assert [g.lease() for g in private] == [1450] * 4
    for has_router in False, True, False:
        cloud.apply(has_router=has_router)
        for guest in private:
            guest.is_served()
        if has_router:
            pings("g11", "10.0.0.1")
            until("the guest hears of its router unasked", lambda: "default" in run("g11", "ip -6 route"))
    pings("g11", "10.0.0.13")
    pings("g11", private[1].ips[1])
    assert "fd00::" in run("h1", f"ip -n h1-net-{PRIVATE} -6 route")
    assert "fd00::" not in run("h3", f"ip -n h3-net-{PRIVATE} -6 route"), "a kernel without IPv6 would refuse it"


def the_host_stays_outside(cloud):
    def advertise():
        prefix = struct.pack("!BBBBIII", 3, 4, 64, 0xC0, 900, 900, 0) + socket.inet_pton(socket.AF_INET6, "fd01::")
        with inside("g14"), socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6) as router:
            router.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, 255)
            router.sendto(struct.pack("!BBHBBHII", 134, 0, 0, 64, 0, 900, 0, 0) + prefix, ("ff02::1", 0, 0, device))

    def taken():
        return run("h1", f"ip -6 route show dev {BRIDGE}") + run("h1", f"ip -o address show dev {BRIDGE}")

    def reaches_host():
        sender.sendto(b"?", ("255.255.255.255", 7))
        # The guest's frames pass one queue, so the datagram is through when the ping is.
        pings("g14", "10.0.0.11")
        return has_input(listener) and listener.recv(16)

    with inside("g14"):
        device = socket.if_nametoindex("eth0")
    listener = open_socket("h1", socket.AF_INET, socket.SOCK_DGRAM, bind=("0.0.0.0", 7))
    sender = open_socket("g14", socket.AF_INET, socket.SOCK_DGRAM)
    sender.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)

    # A bridge with the kernel's defaults, as earlier releases leave it, shows that the probes work.
    cloud.stop("h1")
    run("h1", "nft delete table bridge h1")
    for name in "ipv6/conf/{}/disable_ipv6", "ipv4/conf/{}/arp_ignore", "ipv4/conf/{}/rp_filter", "ipv4/conf/all/rp_filter":
        sysctl("h1", name.format(BRIDGE), "0")
    sysctl("h1", f"ipv6/conf/{BRIDGE}/accept_ra", "1")
    until("the guard is gone", lambda: "guard" not in run("h1", "nft list tables"))
    advertise()
    until("the host takes a route", lambda: "default" in taken())
    until("the host answers ARP", lambda: resolves("g14", HOSTS["h1"]))
    until("the host gets a datagram", reaches_host)

    cloud.apply()
    while has_input(listener):
        listener.recv(16)
    heard = frame_socket("g14", "eth0")
    frame_socket("h1", BRIDGE).send(broadcast("02:00:00:00:00:01"))
    for has_rules in True, False:
        if not has_rules:
            cloud.stop("h1")
            run("h1", "nft delete table bridge h1")
        advertise()
        assert not reaches_host() and not resolves("g14", HOSTS["h1"]) and taken() == "", has_rules
    assert not has_input(heard), "the host sends into the network"
    cloud.apply()


def each_host_serves_its_own_guests_of_a_flat_network(cloud):
    leaked = frame_socket("outsider", "eth0", protocol=3)
    guests = [g for g in cloud.guests if g.network == FLAT]
    for guest in guests * 2:
        assert guest.lease() == 1500
        guest.is_served()
    assert not resolves("outsider", SERVICES)
    while has_input(leaked):
        assert leaked.recv(2048)[6:12].hex(":") != SERVICES_MAC, "the services' frames leave their host"

    # A host of an earlier release does send them.
    heard = frame_socket("g21", "eth0")
    frame_socket("outsider", "eth0").send(broadcast(SERVICES_MAC))
    pings("outsider", "198.51.100.21")
    assert not has_input(heard), "a stranger passes a guest's filters as the services"
    guests[0].lease()
    guests[0].is_served()
    pings("g21", "198.51.100.22")
    # The bridge is the operator's: the host lives on it, with the address of its uplink.
    pings("g21", "198.51.100.1")
    assert "fc:00:00:00:00:01" in run("h1", "ip link show br-flat")


def a_physical_networks_own_servers_hear_its_guests(cloud):
    cloud.apply(flat_dhcp=False)
    server = open_socket("outsider", socket.AF_INET, socket.SOCK_DGRAM, bind=("0.0.0.0", 67))
    run("g21", "udhcpc -i eth0 -n -q -f -t 1 -T 1 -s /bin/true", check=False)
    assert has_input(server, LIMIT), "DHCP does not leave the host"
    router = frame_socket("outsider", "eth0", protocol=3)
    with inside("g21"), socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6) as guest:
        guest.sendto(b"\x85" + bytes(7), ("ff02::2", 0, 0, socket.if_nametoindex("eth0")))
    heads = bytes.fromhex("333300000002" + "fa163e000021")
    until("a router solicitation leaves the host", lambda: has_input(router) and router.recv(2048).startswith(heads))


def virtual_ips_move_between_hosts(cloud):
    def keepalived(guest, priority):
        base = FOLDER / guest.name
        instance = "vrrp_instance v{} {{\ninterface eth0\nvirtual_router_id {}\npriority {}\nadvert_int 0.2\n{}\n"
        instances = [instance.format(n, n, priority, more) + f"virtual_ipaddress {{\n{a}\n}}\n}}\n" for n, a, more in VIPS]
        Path(f"{base}.conf").write_text("global_defs {\nvrrp_version 3\n}\n" + "".join(instances))
        command = f"keepalived --dont-fork --log-console --no-syslog --vrrp -f {base}.conf"
        command += "".join(f" -{flag} {base}.{flag}.pid" for flag in "prcb")
        with inside(guest.name), open(f"{base}.log", "a") as log:
            return subprocess.Popen(command.split(), stdout=log, stderr=log)

    def is_master(master, backup):
        for _, address, _ in VIPS:
            until(f"{master} has {address}", lambda a=address: a in run(master, "ip -o address"))
            until(f"{backup} leaves {address}", lambda a=address: a not in run(backup, "ip -o address"))
            for client in "g13", "g14":
                until(f"{client} finds {address} at {master}", lambda a=address, c=client: who_answers(c, a, 7) == master)

    first, second = cloud.guests[:2]
    for guest in first, second:
        guest.port["pairs"] = [[guest.mac, "10.0.0.101/32"], [guest.mac, "fd00::102/128"], [guest.mac, "10.0.0.103/32"]]
        guest.port["pairs"] += [["00:00:5e:00:01:03", f"{address}/32"] for address in ("10.0.0.103", guest.ips[0])]
    cloud.apply(flooding=True)
    # Only the master's announcements can correct a client in time.
    for client in "g13", "g14":
        for family in "ipv4", "ipv6":
            sysctl(client, f"{family}/neigh/eth0/base_reachable_time_ms", "3600000")
    backup, master = keepalived(second, 100), keepalived(first, 200)
    is_master("g11", "g12")
    master.terminate()
    master.wait()
    is_master("g12", "g11")
    master = keepalived(first, 200)
    is_master("g11", "g12")
    for process in backup, master:
        process.terminate()
        process.wait()
    for guest in cloud.guests[:4]:
        guest.lease()
        guest.is_served()


def the_mtu_changes_under_running_guests(cloud):
    def devices():
        return {link["ifname"]: link["ifindex"] for link in json.loads(run("h1", "ip -json link"))}

    before = devices()
    for mtu in 8950, 1200, 1450:
        cloud.apply(mtu=mtu, has_router=True)
        assert [guest.lease() for guest in cloud.guests[:3]] == [mtu] * 3
        pings("g11", "10.0.0.13", size=mtu - 28)
        pings("g11", "10.0.0.1", size=mtu - 28)
        cloud.guests[0].is_served()
    assert devices() == before
    # The small MTU took IPv6 off all devices. The guest gets it back, and the host does not.
    sysctl("g11", "ipv6/conf/eth0/router_solicitations", "-1")
    ip("g11", "link set eth0 down", "link set eth0 up")
    until("the guest hears its router", lambda: cloud.guests[0].ips[1] in run("g11", "ip -6 address"))
    assert run("h1", f"cat /proc/sys/net/ipv6/conf/{BRIDGE}/disable_ipv6") == "1\n"


def a_device_that_is_made_anew_is_served(cloud):
    ip("h1", f"link delete los-{PRIVATE[:11]}")
    ip("h2", f"netns delete h2-net-{PRIVATE}", f"link delete los-{PRIVATE[:11]}")
    cloud.apply(has_router=False)
    for guest in cloud.guests[:2]:
        guest.lease()
        guest.is_served()


def main():
    build_hosts()
    cloud, began = Cloud(), time.monotonic()
    cloud.apply()
    for guest in cloud.guests:
        guest.boot()
    for step in (
        guests_are_served_with_and_without_a_router,
        the_host_stays_outside,
        each_host_serves_its_own_guests_of_a_flat_network,
        a_physical_networks_own_servers_hear_its_guests,
        virtual_ips_move_between_hosts,
        the_mtu_changes_under_running_guests,
        a_device_that_is_made_anew_is_served,
    ):
        print(f"-- {time.monotonic() - began:.0f} s: {step.__name__.replace('_', ' ')}", flush=True)
        step(cloud)


if sys.argv[1] == "--without-ipv6":
    exec_without_ipv6(sys.argv[2:])
FOLDER = Path(sys.argv[1])
main()
