"""VLAN networks between real guests on two hosts and a plain machine on a tagged link; a trunk; a live migration.

A container's kernel may lack VLAN devices and bonds, so both compute hosts are emulated, and their guests doubly so.
compute1 reaches the physical network by a bridge, and compute2 by a bond that has an address of the host.
The lab itself is the plain machine. Beside the two real guests, network namespaces on the hosts play guests.
Each real guest keeps a processor busy while it boots, so the story runs alone.
"""
# runs-alone

import base64
import contextlib
import fcntl
import os
import select
import shutil
import socket
import struct
import threading
import time

from cloudlab import NETWORK, SERVERS, SSH_KEY, STORAGE_HOSTS, Cloud, Guest
from emulated import SECONDS, Emulated
from lab import WORK, sh, until, write
from stories.migration import check_echo

DOWNLOADS = ["kmod"]
TUNSETIFF, TAP_WITHOUT_HEADER = 0x400454CA, 0x1002
# Each VLAN N has the subnet 10.N.0.0/24, and the plain machine is 10.N.0.254 there.
OUTSIDE, OFFICE, OTHER, HOSTS = 50, 100, 101, 9
BRIDGE = {"20-public0.network": "[Match]\nName=eth1\n[Network]\nBridge=br-public\n"}
BOND = {
    "20-public.netdev": "[NetDev]\nName=bond0\nKind=bond\n[Bond]\nMode=active-backup\n",
    "20-public.network": f"[Match]\nName=bond0\n[Network]\nAddress=10.77.1.12/24\nVLAN=own{HOSTS}\n",
    "20-public0.network": "[Match]\nName=eth1\n[Network]\nBond=bond0\n",
    "30-own.netdev": f"[NetDev]\nName=own{HOSTS}\nKind=vlan\n[VLAN]\nId={HOSTS}\n",
    "30-own.network": f"[Match]\nName=own{HOSTS}\n[Network]\nAddress=10.{HOSTS}.0.12/24\n",
}
BEGAN = time.monotonic()


def say(what):
    print(f"  {time.monotonic() - BEGAN:5.0f} s  {what}", flush=True)


class TaggedLink(threading.Thread):
    """The plain machine's VLAN devices: `vN` has the frames that the bridge lab1 carries with the tag N."""

    def __init__(self, *tags):
        super().__init__(daemon=True)
        self.trunk, self.devices = self.tap("tagged"), {tag: self.tap(f"v{tag}") for tag in tags}
        sh("ip link set tagged master lab1 up")
        for tag in tags:
            sh(f"ip address add 10.{tag}.0.254/24 dev v{tag}; ip link set v{tag} up")
        # Each source address, with the tags that its frames had. Untagged is None.
        self.seen = {}
        self.start()

    @staticmethod
    def tap(name):
        file = os.open("/dev/net/tun", os.O_RDWR)
        fcntl.ioctl(file, TUNSETIFF, struct.pack("16sH", name.encode(), TAP_WITHOUT_HEADER))
        return file

    def run(self):
        tags = {file: tag for tag, file in self.devices.items()}
        while True:
            for file in select.select([self.trunk, *tags], [], [])[0]:
                frame = os.read(file, 65536)
                if file != self.trunk:
                    os.write(self.trunk, frame[:12] + struct.pack("!HH", 0x8100, tags[file]) + frame[12:])
                    continue
                kind, control, inner = struct.unpack("!HHH", frame[12:18])
                tag = control & 0xFFF if kind == 0x8100 else None
                self.seen.setdefault(frame[6:12].hex(":"), set()).add((tag, "twice") if tag and inner == 0x8100 else tag)
                if tag in self.devices:
                    os.write(self.devices[tag], frame[:12] + frame[16:])


class VlanCloud(Cloud):
    """It is deployed on containers, where that is fast. Then the compute hosts boot with a kernel of their own."""

    def __init__(self, lab, stack):
        names = [*STORAGE_HOSTS, "compute1", "compute2"]
        self.hosts = dict(zip(names, lab.add(*names), strict=True))
        self.admin, self.options = self.hosts["ceph1"], {}
        shutil.copy(os.environ["GUEST_DISK"], WORK / "shared/tiny.raw")
        self.apply(ranges=[[200, 209]])
        self.apply(ranges=[[OTHER, OTHER]])
        for name, files in [("compute1", BRIDGE), ("compute2", BOND)]:
            for file, text in files.items():
                write(self.hosts[name].root / "etc/systemd/network" / file, text)
            self.hosts[name] = stack.enter_context(Emulated(self.hosts[name], self.admin, []))
            self.hosts[name].power_on()
        for name in ("compute1", "compute2"):
            host = self.hosts[name]
            host.await_boot()
            until(f"{name} runs its agent", lambda host=host: host.holds("nft list tables | grep guard"), SECONDS)

    def describe(self, ranges):
        first, second = super().describe(members=1, initial=False).split("[hosts.compute2]")
        top = f'consoles = false\n[vlan_ranges]\npublic = {ranges}\n[initial]\nflavors = true\nimages.tiny = "/lab/tiny.raw"\n'
        return f"{top}{first}[hosts.compute2]{second.replace('br-public', 'bond0')}"

    def vlan(self, tag, **fields):
        provider = {"provider:network_type": "vlan", "provider:physical_network": "public", "provider:segmentation_id": tag}
        return self.with_subnet(self.api.network("network", **provider, **fields), tag)

    def with_subnet(self, network, number):
        pool = [{"start": f"10.{number}.0.10", "end": f"10.{number}.0.99"}]
        subnet = self.api.network(
            "subnet", network_id=network["id"], cidr=f"10.{number}.0.0/24", ip_version=4, allocation_pools=pool
        )
        return network | {"subnet": subnet["id"]}

    def port(self, network, **fields):
        made = self.api.network("port", network_id=network["id"], **fields)
        return made | {"ip": made["fixed_ips"][0]["ip_address"]}

    def await_port(self, port, status="ACTIVE"):
        def shown():
            now = self.api("GET", f"{NETWORK}/ports/{port['id']}")["port"]
            return now["status"] == status and now

        return until(f"port {port['id']} is {status}", shown, SECONDS)

    def bind(self, port, host):
        self.api("PUT", f"{NETWORK}/ports/{port['id']}", {"port": {"binding:host_id": host.name}})


class Server(Guest):
    """A real guest, which the plain machine reaches at its fixed address."""

    CONNECT_SECONDS = 90

    def __init__(self, cloud, name, host, port):
        image = cloud.api("GET", "/image/v2/images?name=tiny")["images"][0]["id"]
        server = {
            "name": name,
            "host": host.name,
            "flavorRef": "1",
            "key_name": "lab",
            "imageRef": image,
            "networks": [{"port": port["id"]}],
        }
        self.cloud, self.id = cloud, cloud.api("POST", SERVERS, {"server": server}, version="2.74")["server"]["id"]
        self.path, self.port, self.floating = f"{SERVERS}/{self.id}", port, port["ip"]

    def load_vlan_module(self):
        modules = f"modprobe -C /dev/null -d $GUEST_KERNEL -S {self('uname -r')} --show-depends 8021q"
        for line in sh(modules).splitlines():
            with open(line.split()[1], "rb") as file, socket.create_server((f"10.{OFFICE}.0.254", 0)) as server:
                server.settimeout(SECONDS)
                loading = self.start(
                    f"nc 10.{OFFICE}.0.254 {server.getsockname()[1]} </dev/null | base64 -d >/tmp/m.ko; insmod /tmp/m.ko"
                )
                with server.accept()[0] as connection:
                    connection.sendall(base64.b64encode(file.read()))
                assert loading.wait(SECONDS) == 0, loading.stdout.read()


class Namespace:
    """A guest that is a network namespace, on a port without security: nothing but its VLAN confines it."""

    def __init__(self, cloud, name, host, network):
        self.name, self.host = name, host
        self.port = cloud.port(network, port_security_enabled=False)
        self.mac, self.ip = self.port["mac_address"], self.port["ip"]
        tap = f"lot-{self.port['id'][:11]}"
        host(f"ip netns add {name}; ip link add {tap} type veth peer name eth0 address {self.mac} netns {name}")
        self(f"ip address add {self.ip}/24 dev eth0; ip link set eth0 up")
        cloud.bind(self.port, host)
        cloud.await_port(self.port)

    def __call__(self, line):
        return self.host(f"ip netns exec {self.name} sh -ec '{line}'")

    def count(self, match):
        """Begins to count the frames that come in. Returns a function that gives their number."""
        self(f'nft "add table netdev t {{ chain c {{ type filter hook ingress device eth0 priority 0; {match} counter; }}; }}"')
        return lambda: int(self("nft list table netdev t").split("packets ")[1].split()[0])


def reaches(address, port=22):
    with contextlib.suppress(OSError), socket.create_connection((address, port), timeout=5):
        return True
    return False


def await_reach(address):
    until(f"the plain machine reaches {address}", lambda: reaches(address), 120)


def await_ping(guest, address):
    until(f"a guest reaches {address}", lambda: guest.holds(f"ping -c 1 -w 10 {address}"), 180)


def check_confinement(cloud, link, office, spies, guests):
    """`spies` are in another VLAN, and in the flat network on the same wire."""
    macs = ", ".join(guest.port["mac_address"] for guest in guests)
    counters = [spy.count(f"ether saddr {{ {macs} }}") for spy in spies]
    witness = Namespace(cloud, "witness", cloud.hosts["compute2"], office)
    heard = witness.count(f"ether saddr {guests[0].port['mac_address']} ether type arp")
    victim = Namespace(cloud, "victim", cloud.hosts["compute1"], office)
    invaded = victim.count(f"ether saddr {{ {', '.join(spy.mac for spy in spies)} }}")
    for guest in guests:
        guest.answer(f"ping -c 3 -w 5 10.{OFFICE}.0.222")
    assert heard() > 0, "their own VLAN has the broadcasts"
    for spy in spies:
        spy(f"""ip link add link eth0 name in type vlan id {OFFICE}; ip address add 10.{OFFICE}.0.200/24 dev in; ip link set in up
            ! nc -z -w 4 10.{OFFICE}.0.254 22; test $(cat /sys/class/net/in/statistics/tx_packets) -gt 0; ip link delete in""")
        # A connection attempt on its own network goes the same way, and comes after the tagged frames.
        spy(f"nc -z -w 2 {spy.ip.rsplit('.', 1)[0]}.222 22 || :")
        until("its own frames are on the wire", lambda spy=spy: spy.mac in link.seen)
    assert [link.seen[spy.mac] for spy in spies] == [{OTHER}, {OTHER}, {None}], link.seen
    assert [counter() for counter in counters] == [0, 0, 0] and invaded() == 0
    assert all(link.seen[guest.port["mac_address"]] == {OFFICE} for guest in guests), link.seen


def check_hosts_stay_reachable(cloud, flat):
    """Neither a network with the host's own tag, nor a flat one on its bond, takes anything from it."""
    host = cloud.hosts["compute2"]
    for network, reason in [(cloud.vlan(HOSTS), "already exists"), (flat, "bond0 is no bridge")]:
        port = cloud.port(network)
        cloud.bind(port, host)
        assert reason in cloud.await_port(port, "ERROR")["status_reason"]
        assert reaches(f"10.{HOSTS}.0.12") and reaches("10.77.1.12")
        cloud.api("DELETE", f"{NETWORK}/ports/{port['id']}")
    until("the networks are gone", lambda: not host.holds(f"ip link show lob-{network['id'][:11]}"))
    assert host("cat /sys/class/net/bond0/bonding/slaves") == "eth1" and reaches(f"10.{HOSTS}.0.12")


def migrate(cloud, guest, target):
    guest.action({"os-migrateLive": {"host": target.name, "block_migration": "auto"}})

    def has_ended():
        [migration] = cloud.api("GET", f"/compute/v2.1/os-migrations?instance_uuid={guest.id}")["migrations"]
        assert migration["status"] not in ("error", "failed", "cancelled"), migration
        return migration["status"] == "completed" or time.sleep(1)

    until("the migration ends", has_ended, SECONDS)
    assert guest.host() is target


def story(lab):
    with contextlib.ExitStack() as stack:
        link, cloud = TaggedLink(OUTSIDE, OFFICE, OTHER, HOSTS), VlanCloud(lab, stack)
        api, first, second = cloud.api, cloud.hosts["compute1"], cloud.hosts["compute2"]
        say("the hosts run")
        api(
            "POST",
            "/compute/v2.1/os-keypairs",
            {"keypair": {"name": "lab", "public_key": SSH_KEY.with_suffix(".pub").read_text().strip()}},
        )
        outside, office = cloud.vlan(OUTSIDE, **{"router:external": True}), cloud.vlan(OFFICE)
        other = cloud.with_subnet(api.network("network"), OTHER)
        assert other["provider:segmentation_id"] == OTHER, "a project's network takes the range of the file"
        flat = cloud.with_subnet(
            api.network("network", **{"provider:network_type": "flat", "provider:physical_network": "public"}), 60
        )
        group = api.network("security_group", name="open")["id"]
        rules = {"tcp": {"port_range_min": 22, "port_range_max": 22}, "icmp": {}}
        for protocol, ports in rules.items():
            api.network("security_group_rule", security_group_id=group, direction="ingress", protocol=protocol, **ports)
        ports = [cloud.port(office, security_groups=[group], dns_name=name) for name in ("one", "two")]
        subport = cloud.port(other, security_groups=[group], mac_address=ports[0]["mac_address"][:-5] + "ff:fe")
        trunk = api.network("trunk", port_id=ports[0]["id"])
        one, two = guests = [Server(cloud, "one", first, ports[0]), Server(cloud, "two", second, ports[1])]
        for guest in guests:
            guest.await_ssh(3 * SECONDS)
        say("two guests have addresses by DHCP, and the plain machine reaches them")
        await_ping(one, "two.openstacklocal")
        await_ping(two, f"10.{OFFICE}.0.254")
        two("setsid nc -ll -p 23 -e cat </dev/null >/dev/null 2>&1 &")
        until("the guest listens", lambda: two.holds("nc -z 127.0.0.1 23 || netstat -ltn | grep :23"))
        assert not reaches(two.floating, 23), "no rule opens that port"

        spies = [
            Namespace(cloud, "spy", first, other),
            Namespace(cloud, "spy", second, other),
            Namespace(cloud, "flat", first, flat),
        ]
        check_confinement(cloud, link, office, spies, guests)
        say("no other network sees their frames, and tags lead nowhere")
        check_hosts_stay_reachable(cloud, flat)
        say("the hosts keep their own addresses")

        router = api.network("router", external_gateway_info={"network_id": outside["id"]})
        api("PUT", f"{NETWORK}/routers/{router['id']}/add_router_interface", {"subnet_id": office["subnet"]})
        floating = api.network("floatingip", floating_network_id=outside["id"], port_id=one.port["id"])["floating_ip_address"]
        await_reach(floating)
        say("a floating address leads from one VLAN to another")

        one.load_vlan_module()
        one(f"""ip link add link eth0 name sub type vlan id 7; ip link set sub address {subport["mac_address"]} up
            ip address add {subport["ip"]}/24 dev sub""")
        assert not reaches(subport["ip"]), "the tag means nothing yet"
        subports = {"sub_ports": [{"port_id": subport["id"], "segmentation_type": "vlan", "segmentation_id": 7}]}
        api("PUT", f"{NETWORK}/trunks/{trunk['id']}/add_subports", subports)
        await_reach(subport["ip"])
        until("the trunk is active", lambda: api("GET", f"{NETWORK}/trunks/{trunk['id']}")["trunk"]["status"] == "ACTIVE")
        say("a trunk leads the guest's tag 7 into another VLAN")

        boot, echoes = one.boot_id(), []
        for tag in (OFFICE, OTHER):
            with socket.create_server((f"10.{tag}.0.254", 0)) as server:
                server.settimeout(120)
                one(f"setsid nc 10.{tag}.0.254 {server.getsockname()[1]} -e cat </dev/null >/dev/null 2>&1 &")
                echoes.append(server.accept()[0])
        for echo in echoes:
            check_echo(echo, 120)
        # QEMU clears a card's VLAN filter in a migration. vhost-net has no such filter, but needs KVM.
        one("ip link set eth0 promisc on")
        migrate(cloud, one, second)
        for echo in echoes:
            check_echo(echo, SECONDS)
        assert one.boot_id() == boot
        await_ping(two, one.floating)
        await_reach(floating)
        say("the guest has moved, and its connections on both VLANs go on")

        api("PUT", f"{NETWORK}/trunks/{trunk['id']}/remove_subports", subports)
        until("the subport's device is gone", lambda: not second.holds(f"ip link show lot-{subport['id'][:11]}"))
        assert not reaches(subport["ip"]) and reaches(one.floating)
        for host in (first, second):
            assert "loaded anew" not in host("cat /var/log/loligo/*.log || :; journalctl -u loligo-agent"), "a change has failed"
