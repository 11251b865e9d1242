"""The placement of servers whose flat network only some hosts have."""

from pathlib import Path

from harness.built import LOLIGO
from harness.cloud import Login
from harness.wait import wait_until

COMPUTE = "/compute/v2.1"
WITH_HOST = {"openstack-api-version": "compute 2.74"}


def test_a_server_goes_to_a_host_that_has_its_flat_network(own_cluster, background):
    cluster = own_cluster()
    cluster.up("--cloud --fake-hypervisor --fake-memory 64G --osds 1 --osd-size 1G --no-steward")
    cloud = Login.administrator(cluster.dir)
    image = cloud.ok("POST", "/image/v2/images", {"name": "blank", "disk_format": "raw", "container_format": "bare"})
    cloud.ok("PUT", f"/image{image['file']}", bytes(1 << 20))

    provider = {"provider:network_type": "flat", "provider:physical_network": "office"}
    network = cloud.ok("POST", "/network/v2.0/networks", {"network": provider})["network"]["id"]
    cloud.ok("POST", "/network/v2.0/subnets", {"subnet": {"network_id": network, "cidr": "192.0.2.0/24", "ip_version": 4}})

    def create(name, networks, **fields):
        server = {"name": name, "flavorRef": "1", "imageRef": image["id"], "networks": networks, **fields}
        cloud.ok("POST", f"{COMPUTE}/servers", {"server": server}, WITH_HOST)
        return cloud.until("server", name, "ACTIVE")

    # While no host has it, any host will do.
    first = create("early", [{"uuid": network}])["OS-EXT-SRV-ATTR:host"]

    folder = Path("edge").absolute()
    folder.mkdir()
    (folder / "secret").write_text(cloud.ok("POST", "/compute/agents", {"agent": {"host": "edge"}})["agent"]["secret"])
    agent = [Path(LOLIGO), "agent", "-f", "--dir", folder, "--cloud", f"http://{cloud.address}/compute", "--host", "edge"]
    conf = cluster.dir / "cloud/ceph.conf"
    background.start("edge", *agent, "--ceph-conf", conf, "--fake", "--fake-memory", "4G", "--bridge", "office:br-office")

    def is_up():
        return any(service["state"] == "up" for service in cloud.ok("GET", f"{COMPUTE}/os-services?host=edge")["services"])

    wait_until("the new host", is_up)

    # The first host has far more free memory.
    assert create("late", [{"uuid": network}])["OS-EXT-SRV-ATTR:host"] == "edge"

    plain = create("plain", "none", host=first)
    status, answer = cloud.ask(
        "POST", f"{COMPUTE}/servers/{plain['id']}/os-interface", {"interfaceAttachment": {"net_id": network}}
    )
    assert status == 409, answer
