"""A router that has moved silences its former copy on a flat network, although that host's agent is dead."""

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


def test_the_copy_on_a_host_with_a_dead_agent_falls_silent(wire):
    lab = Lab(wire)
    sh("wire", f"ip link add flat up type bridge; ip address add {OUTSIDE}/24 dev flat")
    add_host(lab, 1)

    public = lab.flat_network("public", is_external=True)
    lab.subnet("203.0.113.0/24", public)
    router = lab.router("moving", public)
    [port] = lab.cloud.ok("GET", f"{API}/ports?device_id={router['id']}")["ports"]
    router["leg"] = "leg-" + port["id"][:11]
    wait_until("the router on h1", lambda: reaches_outside("h1", router))
    wait_until("h1 to heed claims", lambda: "-claims" in sh("h1", "nft list tables"))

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
