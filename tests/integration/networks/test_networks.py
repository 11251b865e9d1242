"""Networks on three hosts, and while they change. Each host runs `loligo hostnet` with a plan from the test.

Hosts and guests are network namespaces. The host h3 has no IPv6.
"""

import contextlib
import fcntl
import json
import os
import select
import signal
import socket
import struct
import subprocess
import sys
from pathlib import Path
from socket import SOCK_DGRAM, SOCK_RAW, SOCK_STREAM

import pytest

from harness.built import LOLIGO
from harness.network_lab import in_thread, inside, new_socket, plug, sh, tap
from harness.process import attempt, run, succeeds
from harness.wait import LIMIT_SECONDS, wait_for, wait_until

HOSTS = {"h1": "192.0.2.1", "h2": "192.0.2.2", "h3": "192.0.2.3"}
# Where each host serves its own guests.
SERVICES = "169.254.169.254"
SERVICES_MAC = "02:6c:6f:00:00:fe"
PRIVATE, FLAT, GROUP, ROUTER = (f"{letter * 8}-0000-4000-8000-000000000000" for letter in "abcd")
BRIDGE = f"lob-{PRIVATE[:11]}"
ROUTER_MAC = "fa:16:3e:00:00:fe"
# keepalived's instances: the router id, the address, and more settings. The last has a MAC address of its own.
VIRTUAL_IPS = [(1, "10.0.0.101", ""), (2, "fd00::102", ""), (3, "10.0.0.103", "use_vmac")]
ETH_P_ALL = 3
ETH_P_EXPERIMENTAL = 0x88B5


def sysctl(space, name, value):
    with inside(space):
        Path("/proc/sys/net", name).write_text(value)


def has_input(file, seconds=0):
    return bool(select.select([file], [], [], seconds)[0])


def answer_datagrams(space, address, port):
    """Answers each with the namespace's name."""

    def answer():
        while True:
            with contextlib.suppress(OSError):
                data, sender = listener.recvfrom(512)
                listener.sendto(data + space.encode(), sender)

    listener = new_socket(space, SOCK_DGRAM, port, address)
    in_thread(answer)


def who_answers(space, address, port):
    """The namespace whose `answer_datagrams` is reached, if any."""
    with new_socket(space, SOCK_DGRAM, address="::" if ":" in address else "0.0.0.0") as client:
        client.sendto(b"id", (address, port))
        return client.recv(512)[2:].decode() if has_input(client, 0.3) else None


def ping(space, address, size=56):
    sh(space, f"ping -q -c 1 -i 0.1 -w {LIMIT_SECONDS - 1} -M do -s {size} {address}")


def resolves(space, address):
    """Whether somebody answers ARP. With -D, arping fails when it gets an answer."""
    with inside(space):
        return not succeeds("busybox arping -D -q -c 1 -w 1 -I eth0", address)


def frame_socket(space, device, protocol=ETH_P_EXPERIMENTAL):
    with inside(space):
        made = socket.socket(socket.AF_PACKET, SOCK_RAW, 0)

    made.bind((device, protocol))
    return made


def broadcast(source):
    return b"\xff" * 6 + bytes.fromhex(source.replace(":", "")) + struct.pack("!H", ETH_P_EXPERIMENTAL) + bytes(46)


def send_icmpv6(space, group, message):
    with inside(space), socket.socket(socket.AF_INET6, SOCK_RAW, socket.IPPROTO_ICMPV6) as sender:
        sender.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, 255)
        sender.sendto(message, (group, 0, 0, socket.if_nametoindex("eth0")))


def open_tap(space, name):
    set_interface = 0x400454CA
    tap_without_header = 0x1002
    with inside(space):
        descriptor = os.open("/dev/net/tun", os.O_RDWR)
        fcntl.ioctl(descriptor, set_interface, struct.pack("16sH22x", name.encode(), tap_without_header))

    return descriptor


def copy_frames(source, target):
    while True:
        frame = os.read(source, 65536)
        with contextlib.suppress(OSError):
            os.write(target, frame)


class Guest:
    def __init__(self, number, host, network=PRIVATE, security=True):
        self.name = f"g{number}"
        self.host = host
        self.id = f"{number:08}-0000-4000-8000-000000000000"
        self.mac = f"fa:16:3e:00:00:{number:02}"
        self.ips = [f"10.0.0.{number}", f"fd00::f816:3eff:fe00:{number}"] if network == PRIVATE else [f"203.0.113.{number}"]
        self.port = {"id": self.id, "network": network, "mac": self.mac, "up": True, "ips": self.ips}
        self.port |= {"pairs": [], "security": security, "groups": [GROUP]}

    def boot(self):
        """Its card is a tap, whose frames are copied to and from the host's tap, as a hypervisor does."""
        run("ip netns add", self.name)
        sysctl(self.name, "ipv6/conf/default/accept_dad", "0")
        sysctl(self.name, "ipv6/conf/default/router_solicitations", "0")

        outer = open_tap(self.host, tap(self.port))
        inner = open_tap(self.name, "eth0")
        in_thread(copy_frames, outer, inner)
        in_thread(copy_frames, inner, outer)
        sh(self.name, f"ip link set lo up; ip link set eth0 address {self.mac} up")
        answer_datagrams(self.name, "::", 7)

    def lease(self):
        """Configures the card as DHCP says, and returns the MTU."""
        lease = sh(self.name, f"udhcpc -i eth0 -n -q -f -t {LIMIT_SECONDS - 10} -T 1 -O staticroutes -s ./print-lease")
        address, mtu, name_server, *routes = lease.split()
        assert address == f"{self.ips[0]}/24"
        assert name_server == SERVICES

        lines = [f"link set eth0 mtu {mtu}", f"address replace {address} dev eth0"]
        lines += [f"route replace {to} via {via} dev eth0" for to, via in zip(routes[::2], routes[1::2], strict=True)]
        if int(mtu) >= 1280:
            lines += [f"address replace {ipv6}/64 dev eth0" for ipv6 in self.ips[1:]]
        with inside(self.name):
            run("ip -batch -", stdin="\n".join(lines) + "\n")

        return int(mtu)

    def assert_served(self):
        """Its own host answers its requests for metadata and names, whatever it knew of its neighbours."""
        sh(self.name, "ip neighbour flush dev eth0")
        with new_socket(self.name, SOCK_STREAM) as client:
            client.connect((SERVICES, 80))
            assert client.makefile().read().split()[-1] == self.id

        assert wait_until("a name server", lambda: who_answers(self.name, SERVICES, 53)) == self.host


class Hosts:
    """It makes their plans, as the cloud would."""

    def __init__(self):
        self.private = [Guest(11, "h1"), Guest(12, "h2"), Guest(13, "h3"), Guest(14, "h1", security=False)]
        self.flat = [Guest(21, "h1", FLAT), Guest(22, "h2", FLAT)]
        self.flooding = False
        self.mtu = 1450
        self.has_router = False
        self.flat_dhcp = True
        self.processes = {}

    def plan(self, host):
        def subnet(cidr, gateway, announce=None, dhcp=True):
            return {"cidr": cidr, "gateway": gateway, "dhcp": dhcp, "announce": announce, "dns": [], "ways": []}

        ports = [(guest.mac, guest.ips, guest.host) for guest in self.private]
        announce = None
        if self.has_router:
            ports.append((ROUTER_MAC, ["10.0.0.1", "fd00::1"], "h2"))
            announce = {"mac": ROUTER_MAC, "auto": True, "other": False, "managed": False}

        private = {"id": PRIVATE, "mtu": self.mtu, "wire": {"Vxlan": 7}}
        private["subnets"] = [subnet("10.0.0.0/24", "10.0.0.1"), subnet("fd00::/64", "fd00::1", announce)]
        private["remote"] = [{"mac": mac, "ips": ips, "host": HOSTS[at]} for mac, ips, at in ports if at != host]
        flat = {"id": FLAT, "mtu": 1500, "wire": {"Bridge": "br-flat"}, "remote": []}
        flat["subnets"] = [subnet("203.0.113.0/24", "203.0.113.254", dhcp=self.flat_dhcp)]

        leg = {"port": ROUTER, "network": PRIVATE, "mac": ROUTER_MAC, "ips": ["10.0.0.1/24", "fd00::1/64"]}
        router = {"id": ROUTER, "legs": [leg], "exit": None, "ways": [], "floating": []}
        rules = [{"ingress": ingress, "is_v6": is_v6} for ingress in (True, False) for is_v6 in (True, False)]
        return {
            "address": HOSTS[host],
            "flooding": self.flooding,
            "networks": [private, flat],
            "ports": [guest.port for guest in self.private + self.flat if guest.host == host],
            "groups": [{"id": GROUP, "rules": rules, "members": []}],
            "routers": [router] if self.has_router and host == "h2" else [],
        }

    def apply(self, **changes):
        """Gives each host its plan, and starts the processes that do not run."""
        vars(self).update(changes)
        for host in HOSTS:
            Path(f"{host}.json").write_text(json.dumps(self.plan(host)))
            if host in self.processes:
                self.processes[host].send_signal(signal.SIGHUP)
            else:
                self.start(host)

        for host, process in self.processes.items():
            assert has_input(process.stdout, LIMIT_SECONDS), host
            assert process.stdout.readline() == b"ready\n", host

    def start(self, host):
        command = [LOLIGO, "hostnet", "--tag", host, "--plan", f"{host}.json"]
        if host == "h3":
            command = [sys.executable, Path(__file__).with_name("without_ipv6.py"), *command]

        with inside(host), open(f"{host}.log", "a") as log:
            self.processes[host] = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log)

    def stop(self, host):
        process = self.processes.pop(host)
        process.terminate()
        process.wait()


@pytest.fixture
def name_server_on_loopback():
    Path("resolv.conf").write_text("nameserver 127.0.0.1\n")
    run("mount --bind resolv.conf /etc/resolv.conf")
    yield
    run("umount --lazy /etc/resolv.conf")


@pytest.fixture
def hosts(name_server_on_loopback, wire):
    """Each has a bridge to the flat network, where `outsider` is, and a stand-in for its name server.

    The guests of the private network have their leases.
    """
    sh("wire", """ip netns add outsider; ip link add lan up type bridge
        ip link add outsider up master lan type veth peer name eth0 netns outsider""")
    sh("outsider", "ip address add 203.0.113.99/24 dev eth0; ip link set eth0 up")
    for number, host in enumerate(HOSTS, 1):
        plug(host, number)
        sh("wire", f"""ip link set dev {host} mtu 9000
            ip link add lan-{host} up master lan type veth peer name uplink netns {host}""")
        sh(host, f"""ip link set under mtu 9000
            ip link add br-flat up type bridge; ip address add 203.0.113.{number}/24 dev br-flat
            ip link set uplink address fc:00:00:00:00:0{number} master br-flat up""")
        answer_datagrams(host, "127.0.0.1", 53)

    Path("print-lease").write_text('#!/bin/sh\n[ "$1" != bound ] || echo "$ip/$mask $mtu $dns $staticroutes"\n')
    Path("print-lease").chmod(0o755)

    hosts = Hosts()
    hosts.apply()
    for guest in hosts.private + hosts.flat:
        guest.boot()
    for guest in hosts.private:
        assert guest.lease() == 1450

    return hosts


def test_guests_are_served_with_and_without_a_router(hosts):
    for has_router in False, True, False:
        hosts.apply(has_router=has_router)
        for guest in hosts.private:
            guest.assert_served()

        if has_router:
            ping("g11", "10.0.0.1")
            wait_until("the guest to hear of its router unasked", lambda: "default" in sh("g11", "ip -6 route"))

    ping("g11", "10.0.0.13")
    ping("g11", hosts.private[1].ips[1])
    assert "fd00::" in sh(f"h1-net-{PRIVATE}", "ip -6 route")
    assert "fd00::" not in sh(f"h3-net-{PRIVATE}", "ip -6 route"), "a kernel without IPv6 would refuse it"


def test_the_host_stays_outside(hosts):
    def advertise_a_router():
        prefix = struct.pack("!BBBBIII", 3, 4, 64, 0xC0, 900, 900, 0) + socket.inet_pton(socket.AF_INET6, "fd01::")
        send_icmpv6("g14", "ff02::1", struct.pack("!BBHBBHII", 134, 0, 0, 64, 0, 900, 0, 0) + prefix)

    def routes_and_addresses():
        return sh("h1", f"ip -6 route show dev {BRIDGE}; ip -o address show dev {BRIDGE}")

    def reaches_host():
        with new_socket("h1", SOCK_DGRAM, 7) as listener, new_socket("g14", SOCK_DGRAM) as sender:
            sender.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
            sender.sendto(b"?", ("255.255.255.255", 7))
            # The guest's frames pass one queue, so the datagram is through when the ping is.
            ping("g14", "10.0.0.11")
            return has_input(listener)

    def remove_the_rules():
        hosts.stop("h1")
        sh("h1", "nft delete table bridge h1")
        wait_until("the guard to go", lambda: "guard" not in sh("h1", "nft list tables"))

    def assert_outside():
        advertise_a_router()
        assert not reaches_host()
        assert not resolves("g14", HOSTS["h1"])
        assert routes_and_addresses() == ""

    # A bridge with the kernel's defaults, as earlier releases leave it, shows that the probes work.
    remove_the_rules()
    for name in "ipv6/conf/{}/disable_ipv6", "ipv4/conf/{}/arp_ignore", "ipv4/conf/{}/rp_filter", "ipv4/conf/all/rp_filter":
        sysctl("h1", name.format(BRIDGE), "0")
    sysctl("h1", f"ipv6/conf/{BRIDGE}/accept_ra", "1")
    advertise_a_router()
    wait_until("the host to take a route", lambda: "default" in routes_and_addresses())
    wait_until("the host to answer ARP", lambda: resolves("g14", HOSTS["h1"]))
    wait_until("the host to get a datagram", reaches_host)

    hosts.apply()
    heard = frame_socket("g14", "eth0")
    frame_socket("h1", BRIDGE).send(broadcast("02:00:00:00:00:01"))
    assert_outside()

    remove_the_rules()
    assert_outside()
    assert not has_input(heard), "the host sends into the network"


def test_each_host_serves_its_own_guests_of_a_flat_network(hosts):
    leaked = frame_socket("outsider", "eth0", ETH_P_ALL)
    for guest in hosts.flat * 2:
        assert guest.lease() == 1500
        guest.assert_served()

    assert not resolves("outsider", SERVICES)
    while has_input(leaked):
        source = leaked.recv(2048)[6:12]
        assert source.hex(":") != SERVICES_MAC, "the services' frames leave their host"

    # A host of an earlier release does send them.
    heard = frame_socket("g21", "eth0")
    frame_socket("outsider", "eth0").send(broadcast(SERVICES_MAC))
    ping("outsider", "203.0.113.21")
    assert not has_input(heard), "a stranger passes a guest's filters as the services"
    hosts.flat[0].lease()
    hosts.flat[0].assert_served()
    ping("g21", "203.0.113.22")

    # The bridge is the operator's: the host lives on it, with the address of its uplink.
    ping("g21", "203.0.113.1")
    assert "fc:00:00:00:00:01" in sh("h1", "ip link show br-flat")


def test_dhcp_answers_have_their_checksums(hosts):
    """Under KVM nothing finishes a checksum that was left to the card, and some DHCP clients drop such a packet."""
    sent = frame_socket("h1", f"los-{PRIVATE[:11]}", ETH_P_ALL)
    hosts.private[0].lease()

    while (frame := sent.recv(2048))[34:36] != struct.pack("!H", 67):
        pass
    pseudo_header = frame[26:34] + struct.pack("!H", socket.IPPROTO_UDP) + frame[38:40]
    covered = pseudo_header + frame[34:] + bytes(len(frame) % 2)
    assert int.from_bytes(covered, "big") % 0xFFFF == 0


def test_the_operators_bridge_keeps_its_jumbo_frames(hosts):
    sh("h3", "ip link set uplink mtu 9000")
    assert " mtu 9000 " in sh("h3", "ip link show br-flat")

    hosts.flat.append(Guest(23, "h3", FLAT))
    hosts.apply()
    assert " mtu 9000 " in sh("h3", "ip link show br-flat")
    assert " mtu 1500 " in sh("h3", f"ip link show {tap(hosts.flat[-1].port)}")


def test_a_physical_networks_own_servers_hear_its_guests(hosts):
    hosts.apply(flat_dhcp=False)
    dhcp_server = new_socket("outsider", SOCK_DGRAM, 67)
    with inside("g21"):
        attempt("udhcpc -i eth0 -n -q -f -t 1 -T 1 -s /bin/true")
    assert has_input(dhcp_server, LIMIT_SECONDS), "DHCP does not leave the host"

    router = frame_socket("outsider", "eth0", ETH_P_ALL)
    send_icmpv6("g21", "ff02::2", b"\x85" + bytes(7))
    macs = bytes.fromhex("333300000002" + "fa163e000021")
    wait_until("a router solicitation to leave the host", lambda: has_input(router) and router.recv(2048).startswith(macs))


def test_virtual_ips_move_between_hosts(hosts, background):
    def keepalived(guest, priority):
        text = "global_defs {\nvrrp_version 3\n}\n"
        for number, address, more in VIRTUAL_IPS:
            text += f"vrrp_instance v{number} {{\ninterface eth0\nvirtual_router_id {number}\npriority {priority}\n"
            text += f"advert_int 0.2\n{more}\nvirtual_ipaddress {{\n{address}\n}}\n}}\n"
        base = Path(guest).absolute()
        base.with_suffix(".conf").write_text(text)

        pid_files = "".join(f" -{flag} {base}.{flag}.pid" for flag in "prcb")
        with inside(guest):
            return background.start(guest, f"keepalived --dont-fork --log-console --no-syslog --vrrp -f {base}.conf{pid_files}")

    def stop(process):
        process.terminate()
        process.wait()

    def await_master(master):
        def holders_and_answers(address):
            holders = [guest for guest in ("g11", "g12") if address in sh(guest, "ip -o address")]
            return holders, [who_answers(client, address, 7) for client in ("g13", "g14")]

        for _, address, _ in VIRTUAL_IPS:
            wait_for(f"{address} to move", lambda address=address: holders_and_answers(address), ([master], [master] * 2))

    for guest in hosts.private[:2]:
        guest.port["pairs"] = [[guest.mac, "10.0.0.101/32"], [guest.mac, "fd00::102/128"], [guest.mac, "10.0.0.103/32"]]
        guest.port["pairs"] += [["00:00:5e:00:01:03", f"{address}/32"] for address in ("10.0.0.103", guest.ips[0])]
    hosts.apply(flooding=True)

    # Only the master's announcements can correct a client in time.
    for client in "g13", "g14":
        for family in "ipv4", "ipv6":
            sysctl(client, f"{family}/neigh/eth0/base_reachable_time_ms", "3600000")

    backup = keepalived("g12", 100)
    master = keepalived("g11", 200)
    await_master("g11")

    stop(master)
    await_master("g12")

    master = keepalived("g11", 200)
    await_master("g11")

    stop(backup)
    stop(master)
    for guest in hosts.private:
        guest.lease()
        guest.assert_served()


def test_the_mtu_changes_under_running_guests(hosts):
    def devices():
        return {link["ifname"]: link["ifindex"] for link in json.loads(sh("h1", "ip -json link"))}

    hosts.apply(flooding=True)
    before = devices()
    for mtu in 8950, 1200, 1450:
        hosts.apply(mtu=mtu, has_router=True)
        assert [guest.lease() for guest in hosts.private[:3]] == [mtu] * 3
        ping("g11", "10.0.0.13", size=mtu - 28)
        ping("g11", "10.0.0.1", size=mtu - 28)
        hosts.private[0].assert_served()
    assert devices() == before

    # The small MTU took IPv6 off all devices. The guest gets it back, and the host does not.
    sysctl("g11", "ipv6/conf/eth0/router_solicitations", "-1")
    sh("g11", "ip link set eth0 down; ip link set eth0 up")
    wait_until("the guest to hear its router", lambda: hosts.private[0].ips[1] in sh("g11", "ip -6 address"))
    assert sh("h1", f"cat /proc/sys/net/ipv6/conf/{BRIDGE}/disable_ipv6") == "1\n"


def test_a_device_that_is_made_anew_is_served(hosts):
    hosts.apply(flooding=True, has_router=True)
    sh("h1", f"ip link delete los-{PRIVATE[:11]}")
    sh("h2", f"ip link delete los-{PRIVATE[:11]}; ip netns delete h2-net-{PRIVATE}")

    hosts.apply(has_router=False)
    for guest in hosts.private[:2]:
        guest.lease()
        guest.assert_served()
