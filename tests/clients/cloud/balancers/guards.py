"""See guards.sh. Only h1 has physical networks, so it gets all balancers."""

import sys
from socket import SOCK_DGRAM

from lab_script import PATIENCE, say
from o_http import same, wait

from harness.balancer_lab import BalancerLab
from harness.network_lab import make_wire, new_socket, sh

VXLAN_PORT, OTHER_PORT = 4789, 4790
OTHER_HOST, NO_HOST = "198.51.100.2", "198.51.100.254"
LIMIT = 20 * PATIENCE

make_wire()
lab = BalancerLab(sys.argv[1])
bridges = ["--bridge", "public:br-ext", "--bridge", "plain:card", "--bridge", "trunk:enslaved"]
lab.add_host(1, *bridges, "--nat-bridge", "br-ext:203.0.113.0/24")
lab.add_host(2)
sh("h1", """ip link add br-ext address 02:00:00:00:00:01 type bridge; ip link set br-ext up
    ip address add 203.0.113.1/24 dev br-ext; echo 1 >/proc/sys/net/ipv4/ip_forward
    ip link add name card type veth peer name enslaved; ip link add br-own type bridge; ip link set enslaved master br-own""")
lab.start("h1")
lab.start("h2")


def provider_subnet(cidr, physical, vlan=None):
    provider = {"provider:network_type": "vlan" if vlan else "flat", "provider:physical_network": physical}
    provider |= {"provider:segmentation_id": vlan} if vlan else {}
    return lab.subnet(cidr, lab.make("network", **provider)["id"])


def is_delivered(address, port, receiver):
    """Sends a datagram to a listener from a new port, and waits a moment for it."""
    with new_socket("h1", SOCK_DGRAM) as sender:
        sender.sendto(b"datagram", (address, port))
    receiver.settimeout(0.1)
    try:
        return receiver.recv(100) == b"datagram"
    except TimeoutError:
        return False


def no_balancer_sends_into_a_hosts_tunnels():
    """Behind its host's NAT a balancer has that host's address, which the other hosts trust."""
    members = {1: (OTHER_HOST, VXLAN_PORT), 2: (OTHER_HOST, OTHER_PORT), 3: (NO_HOST, VXLAN_PORT)}
    pools, listeners = [], []
    for number, (address, port) in members.items():
        pool = {"name": f"pool{number}", "protocol": "UDP", "lb_algorithm": "ROUND_ROBIN"}
        pools.append(pool | {"members": [{"address": address, "protocol_port": port}]})
        listeners.append({"protocol": "UDP", "protocol_port": number, "default_pool": {"name": pool["name"]}})

    subnet = provider_subnet("203.0.113.0/24", "public")
    lab.guest("first", "h1", subnet)
    wait("whether h1 knows of h2", lambda: OTHER_HOST in sh("h1", "nft list ruleset"), True, LIMIT)
    balancer = lab.create("loadbalancer", vip_subnet_id=subnet["id"], pools=pools, listeners=listeners)
    address = lab.active(balancer)["vip_address"]
    tunnel, control = (new_socket("h2", SOCK_DGRAM, port) for port in (VXLAN_PORT, OTHER_PORT))
    own_tunnel = new_socket("wire", SOCK_DGRAM, VXLAN_PORT)

    wait("a datagram to the host's other port", lambda: is_delivered(address, 2, control), True, LIMIT)
    wait("a tenant's own tunnel", lambda: is_delivered(address, 3, own_tunnel), True, LIMIT)
    same([is_delivered(address, 1, tunnel) for _ in range(5)], [False] * 5)


def no_balancer_joins_an_uplink_that_ports_are_refused():
    """A flat network needs a bridge, and a VLAN a device without a master."""
    for subnet in [provider_subnet("10.1.0.0/24", "plain"), provider_subnet("10.2.0.0/24", "trunk", vlan=7)]:
        balancer = lab.create("loadbalancer", vip_subnet_id=subnet["id"])
        wait("the balancer", lambda b=balancer: lab.show(b)["provisioning_status"], "ERROR", LIMIT)
        assert "physical network" in lab.show(balancer)["status_reason"], lab.show(balancer)
        same(lab.holders(balancer), [])
        assert balancer["vip_port_id"][:11] not in sh("h1", "ip link")


for test in [no_balancer_sends_into_a_hosts_tunnels, no_balancer_joins_an_uplink_that_ports_are_refused]:
    say(test.__name__.replace("_", " "))
    test()
say("ok")
