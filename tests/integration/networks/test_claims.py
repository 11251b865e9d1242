"""A router that has moved silences its former copy on a flat network, and no guest can."""

import socket

from harness.network_lab import API, TAG, Lab, inside, sh
from harness.process import succeeds
from harness.wait import wait_for, wait_until

OUTSIDE = "203.0.113.1"


def add_host(lab, number):
    host = f"h{number}"
    lab.add_host(number, "--bridge", "public:br-ext")
    sh("wire", f"ip link add flat{number} up master flat type veth peer name uplink netns {host}")
    sh(host, "ip link add br-ext up type bridge; ip link set uplink up master br-ext")
    lab.start(host)


def reaches_outside(host, router):
    """Whether the frames of this host's copy get to the physical network."""
    with inside("wire"):
        return succeeds(f"ip netns exec {TAG}{host}-router-{router['id']} busybox arping -q -c 1 -w 1 -I", router["leg"], OUTSIDE)


def start_router(lab):
    """On h1. Gives the router, its port and the flat network's subnet."""
    sh("wire", f"ip link add flat up type bridge; ip address add {OUTSIDE}/24 dev flat")
    add_host(lab, 1)

    public = lab.flat_network("public", is_external=True)
    subnet = lab.subnet("203.0.113.0/24", public)
    router = lab.router("moving", public)
    [port] = lab.cloud.ok("GET", f"{API}/ports?device_id={router['id']}")["ports"]
    router["leg"] = "leg-" + port["id"][:11]
    wait_until("the router on h1", lambda: reaches_outside("h1", router))
    wait_until("h1 to heed claims", lambda: "-claims" in sh("h1", "nft list tables"))
    return router, port, subnet


def claim(space, device, mac):
    with inside(space), socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as sender:
        sender.bind((device, 0))
        sender.send(b"\xff" * 6 + bytes.fromhex(mac.replace(":", "") + "88b6") + bytes(46))


def test_no_guest_silences_a_router(wire):
    lab = Lab(wire)
    router, port, subnet = start_router(lab)
    add_host(lab, 2)

    for name, host, is_filtered in ("near", "h1", True), ("far", "h2", False):
        lab.guest(name, host, subnet, port_security_enabled=is_filtered)
        claim(name, "eth0", port["mac_address"])
        assert reaches_outside("h1", router), name

    claim("wire", "flat", port["mac_address"])
    assert not reaches_outside("h1", router), "the same frame from the physical network is heeded"


def test_the_copy_on_a_host_with_a_dead_agent_falls_silent(wire):
    lab = Lab(wire)
    router, port, _ = start_router(lab)

    add_host(lab, 2)
    wait_for("both hosts", lambda: len(lab.cloud.ok("GET", "/compute/v2.1/os-services")["services"]), 2)
    lab.kill("h1")
    down = {"host": "h1", "binary": "nova-compute", "forced_down": True}
    lab.cloud.ok("PUT", "/compute/v2.1/os-services/force-down", down, {"openstack-api-version": "compute 2.11"})

    wait_until("the router on h2", lambda: reaches_outside("h2", router))
    wait_until("the old copy's silence", lambda: port["id"][:11] in sh("h1", f"nft list set bridge {TAG}h1-claims superseded"))
    assert not reaches_outside("h1", router)
    assert reaches_outside("h2", router)

    lab.start("h1")
    wait_until("h1 to drop its rules", lambda: "-claims" not in sh("h1", "nft list tables"))
    assert reaches_outside("h2", router)
