"""Seeded odd requests to the network API: whatever it accepts, a real agent's nft loads."""

import collections
import contextlib
import ipaddress
import random
import signal

import pytest

from harness.built import IS_LONG, seeds
from harness.network_lab import API, Lab, sh

SEEDS = seeds(range(40 if IS_LONG else 2))

MACS = ["00:00:00:00:00:00", "02:6c:6f:00:00:fe", "FA-16-3E-00-00-01", "fa:16:3e:00:00:01", "fe:ff:ff:ff:ff:ff",
        "10:20:30:40:50:59", "ff:ff:ff:ff:ff:ff", "+a:16:3e:00:00:01", "fa:16:3e:0:0:1", "fa16.3e00.0001", 'a" accept #']
NETS = ["0.0.0.0/0", "0.0.0.0", "0.0.0.0/1", "128.0.0.0/1", "10.0.0.0/8", "10.0.0.0/24", "10.0.0.7/24", "10.0.0.0/25",
        "10.0.0.128/25", "10.0.1.0/24", "10.0.0.4/31", "10.0.0.5", "127.0.0.0/8", "169.254.0.0/16", "224.0.0.0/4",
        "255.255.255.255", "203.0.113.0/24", "::/0", "::", "::/1", "8000::/1", "::1", "::/127", "::ffff:10.0.0.0/120",
        "::10.0.0.5", "fe80::/10", "fe80::/64", "ff00::/8", "fd00::/64", "fd00::/48", "fd00:1::/64", "dead:beef::/32",
        "add::/16", "1:2:3:4:5:6:7:0/112", "1:0:3:4:5:6:7:8", "ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff", "10.0.0.0/33",
        "010.0.0.1", "fe80::1%lo", "10.0.0.1 accept", "10.0.0.0/24\n", "", "1.2.3.4-1.2.3.9"]
PLAIN_NETS = ["10.0.0.0/24", "10.0.1.0/24", "10.0.2.0/28", "fd00::/64", "fd00:1::/64"]
PROTOCOLS = [None, "any", "", "tcp", "TCP", "udp", "icmp", "icmpv6", "ipv6-icmp", "sctp", "dccp", "udplite", "vrrp",
             "ipv6-frag", 0, 1, 6, 17, 58, 255, 256, "+6", "006", "tcp accept", -1]
NUMBERS = [None, None, 0, 1, 8, 80, "80", 255, 256, 65535, 65536, -1, "1-2"]


class OneHostLab(Lab):
    def __init__(self, folder):
        super().__init__(folder)
        self.add_host(1, "--bridge", "public:br-ext")
        sh("h1", "ip link add br-ext up type bridge")
        self.start("h1")

        kinds = ["network", "subnet", "port", "router", "floatingip", "security_group", "security_group_rule"]
        self.cloud.ok("PUT", f"{API}/quotas/{self.cloud.project}", {"quota": dict.fromkeys(kinds, -1)})
        self.public = self.flat_network("public", is_external=True)
        self.subnet("198.18.0.0/16", self.public)
        self.subnet("2001:db8::/64", self.public)
        self.plain = self.subnet("10.9.0.0/16")["network_id"]
        self.until("port", self.make("port", network_id=self.plain, name="first", **{"binding:host_id": "h1"}), "ACTIVE")


@pytest.fixture
def lab(wire):
    return OneHostLab(wire)


class Scene:
    """The requests of one seed."""

    def __init__(self, lab, seed):
        self.lab = lab
        self.rng = random.Random(seed)
        self.made = collections.defaultdict(list)
        self.accepted = set()

    def attempt(self, kind, method, path, body):
        status, answer = self.lab.cloud.ask(method, f"{API}/{path}", body)
        assert status < 500, f"{method} {path} {body}: {answer}"
        if status >= 300:
            return None

        self.accepted.add(kind)
        return answer

    def make(self, kind, **fields):
        answer = self.attempt(kind, "POST", kind.replace("_", "-") + "s", {kind: fields})
        if answer:
            self.made[kind].append(answer[kind])

        return answer

    def any(self, kind):
        return self.rng.choice(self.made[kind] or [{"id": "none", "cidr": "10.0.0.0/24", "network_id": "none"}])

    def some(self, **fields):
        return {name: value for name, value in fields.items() if self.rng.random() < 0.5}

    def net(self):
        if self.rng.random() < 0.8:
            return self.rng.choice(NETS)
        size, kind = self.rng.choice([(32, ipaddress.IPv4Address), (128, ipaddress.IPv6Address)])
        return f"{kind(self.rng.getrandbits(size))}/{self.rng.randint(0, size)}"

    def address(self, subnet):
        net = ipaddress.ip_network(subnet["cidr"])
        return str(net[self.rng.choice([0, 1, 2, 5, 5, -1]) % net.num_addresses])

    def routes(self, subnets):
        hops = [self.address(self.rng.choice(subnets)) for _ in range(self.rng.randint(1, 3))]
        routes = []
        for hop in hops:
            of_same_version = [net for net in NETS if (":" in net) == (":" in hop)]
            routes.append({"destination": self.rng.choice(of_same_version), "nexthop": hop})

        return routes

    def subnet(self):
        cidr = self.rng.choice(PLAIN_NETS) if self.rng.random() < 0.6 else self.net()
        mode = self.rng.choice(["slaac", "dhcpv6-stateful"])
        modes = self.some(ipv6_ra_mode=mode, ipv6_address_mode=mode) if ":" in cidr else {}
        fields = {"network_id": self.any("network")["id"], "cidr": cidr, "ip_version": 6 if ":" in cidr else 4, **modes}
        # Loopback, multicast and very small subnets exist only without DHCP.
        if not self.make("subnet", **fields):
            self.make("subnet", enable_dhcp=False, **fields)

    def rule(self):
        pick = self.rng.choice
        remote = pick([{}, {"remote_group_id": self.any("security_group")["id"]}, {"remote_ip_prefix": self.net()}])
        is_v6 = ":" in remote["remote_ip_prefix"] if "remote_ip_prefix" in remote else pick([False, True])
        ports = pick([{}, {"port_range_min": pick(NUMBERS), "port_range_max": pick(NUMBERS)}])
        self.make("security_group_rule", security_group_id=self.any("security_group")["id"], protocol=pick(PROTOCOLS),
                  direction=pick(["ingress", "egress"]), ethertype="IPv6" if is_v6 else "IPv4", **remote, **ports)

    def port(self):
        pick = self.rng.choice
        subnet = self.any("subnet")
        pairs = [{"ip_address": self.net(), **self.some(mac_address=pick(MACS[:6]))} for _ in range(self.rng.randint(0, 6))]
        fixed = [{"subnet_id": subnet["id"], **self.some(ip_address=self.address(subnet))}]
        groups = sorted({self.any("security_group")["id"] for _ in range(2)})
        fields = self.some(mac_address=pick(MACS), allowed_address_pairs=pairs, fixed_ips=fixed)
        self.make("port", network_id=subnet["network_id"], security_groups=groups, **fields)

    def interface(self):
        """By a subnet, by a port, or by naming the router in a port."""
        router = self.any("router")["id"]
        port = self.any("port")
        way = self.rng.randrange(4)
        if way == 0:
            owner = {"device_id": router, "device_owner": "network:router_interface"}
            self.attempt("interface", "PUT", f"ports/{port['id']}", {"port": owner})
        else:
            body = {"port_id": port["id"]} if way == 1 else {"subnet_id": self.any("subnet")["id"]}
            self.attempt("interface", "PUT", f"routers/{router}/add_router_interface", body)

    def play(self):
        for _ in range(3):
            self.make("network", **self.some(mtu=self.rng.choice([68, 1279, 1280, 1450, 1450])))
            self.make("security_group", name="g")
        for _ in range(2):
            self.make("router", external_gateway_info={"network_id": self.lab.public, **self.some(enable_snat=False)})

        for step, times in (self.subnet, 8), (self.rule, 40), (self.port, 24), (self.interface, 6):
            for _ in range(times):
                step()

        for _ in range(10):
            body = {"router": {"routes": self.routes(self.made["subnet"] or [self.any("subnet")])}}
            self.attempt("route", "PUT", f"routers/{self.any('router')['id']}", body)
            self.make("floatingip", floating_network_id=self.lab.public, port_id=self.any("port")["id"])


@contextlib.contextmanager
def loaded_by_the_host(lab, seed):
    """A scene, whose ports and routers the host must set up afterwards."""
    # The agent gets the scene as one change, which saves time.
    agent = lab.agents["h1"]
    agent.send_signal(signal.SIGSTOP)
    scene = Scene(lab, seed)
    yield scene

    ports = [port for port in scene.made["port"] if not lab.get("port", port)["device_id"]]
    bystander = lab.make("port", network_id=lab.plain, name=f"beside seed {seed}")
    for port in *ports, bystander:
        lab.bind(port, "h1")
    agent.send_signal(signal.SIGCONT)
    lab.until("port", bystander, "ACTIVE")

    for kind, resources in ("port", ports), ("router", scene.made["router"]):
        for resource in resources:
            shown = lab.get(kind, resource)
            # The kernel may refuse a device, as for a MAC address of zeros. Its owner learns that.
            if shown["status"] != "ACTIVE":
                assert shown.get("status_reason", "").startswith("The host cannot set up"), f"seed {seed}: {shown}"

    agent.send_signal(signal.SIGSTOP)
    for port in *ports, bystander:
        lab.bind(port, None)
    for router in scene.made["router"]:
        lab.change("router", router, admin_state_up=False)


def test_the_host_loads_a_rule_for_every_protocol(lab):
    special = [0, 1, 6, 17, 33, 41, 43, 44, 58, 59, 60, 132, 136]
    with loaded_by_the_host(lab, 0) as scene:
        group = lab.make("security_group", name="all")["id"]
        for ethertype in "IPv4", "IPv6":
            rule = {"security_group_id": group, "direction": "ingress", "ethertype": ethertype}
            others = [rule | {"protocol": number} for number in range(256) if number not in special]
            for part in others[:128], others[128:]:
                lab.cloud.ok("POST", f"{API}/security-group-rules", {"security_group_rules": part})

            for protocol in special:
                for low, high in (None, None), (0, None), (0, 0), (8, 255), (255, 255), (1, 65535):
                    scene.make("security_group_rule", **rule, protocol=protocol, port_range_min=low, port_range_max=high)

        assert scene.make("port", network_id=lab.plain, security_groups=[group])


def test_the_host_loads_whatever_the_api_accepts(lab):
    accepted = set()
    for seed in SEEDS:
        with loaded_by_the_host(lab, seed) as scene:
            scene.play()
        accepted |= scene.accepted

    kinds = {"network", "subnet", "port", "security_group", "security_group_rule", "router", "interface", "route", "floatingip"}
    assert accepted == kinds, "the API accepted nothing of some kind"
