"""What a host checks before a real guest opens a disk: that the image is the volume's, and where its cluster sees the host."""

import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest

from harness.cluster import Cluster, loligo
from harness.compute_hosts import VERSION, ComputeHost, Json, Site
from harness.process import Background, kill, run
from harness.volumes import Volumes
from harness.wait import wait_for, wait_until

pytestmark = pytest.mark.long

HOST = "OS-EXT-SRV-ATTR:host"
NAT_ADDRESS = "127.0.0.9"


@pytest.fixture(scope="module")
def site(module_cluster: Cluster) -> Site:
    return Site(module_cluster, "--osds 1")


@pytest.fixture(scope="module")
def hosts(site: Site) -> Iterator[list[ComputeHost]]:
    background = Background(site.cluster.dir / "log")
    yield [ComputeHost(site, name, background) for name in ["one", "two"]]
    site.delete_servers()
    background.stop_all()


def rbd(site: Site, *words: str) -> str:
    return loligo("rbd -c", site.cluster.conf, "-p", "volumes", *words)


def managed_volume(site: Site, image: str) -> str:
    rbd(site, "create", "--size", "1G", image)
    root = Volumes(site.cloud).root
    volume = {"host": "loligo@ceph", "ref": {"source-name": image}}
    made = site.cloud.ok("POST", f"{root}/manageable_volumes", {"volume": volume}, {"openstack-api-version": "volume 3.70"})
    return site.cloud.until("volume", made["volume"]["id"], "available")["id"]


def attach(site: Site, server: Json, volume: str) -> None:
    path = f"{site.cloud.paths['server']}/{server['id']}/os-volume_attachments"
    site.cloud.ok("POST", path, {"volumeAttachment": {"volumeId": volume}}, VERSION)


def server_with(site: Site, host: ComputeHost, name: str) -> Json:
    """Its second disk is a managed image, which has the server's name."""
    server = site.boot(name, host=host.name)
    volume = managed_volume(site, name)
    attach(site, server, volume)
    site.cloud.until("volume", volume, "in-use")
    return server


@contextmanager
def name_taken(site: Site, host: ComputeHost, image: str) -> Iterator[None]:
    """Another image has this name while the block runs, and until the host has refused or opened that image."""

    def verdict() -> str:
        if "Watchers: none" not in rbd(site, "status", image):
            return "opened"
        return "refused" if f"another image has taken the name {image}" in site.cluster.log(f"agent-{host.name}") else ""

    rbd(site, "rename", image, f"former-{image}")
    rbd(site, "create", "--size", "1G", image)
    yield
    assert wait_until("the host's verdict", verdict) == "refused"
    rbd(site, "rm", image)
    rbd(site, "rename", f"former-{image}", image)


def test_a_hot_attach_waits_for_the_volumes_own_image(site: Site, hosts: list[ComputeHost], name: str) -> None:
    server = site.boot(name, host=hosts[0].name)
    volume = managed_volume(site, name)

    with name_taken(site, hosts[0], name):
        attach(site, server, volume)
    site.cloud.until("volume", volume, "in-use")


def test_a_restart_after_a_crash_waits_for_the_volumes_own_image(site: Site, hosts: list[ComputeHost], name: str) -> None:
    server = server_with(site, hosts[0], name)

    with name_taken(site, hosts[0], name):
        kill(hosts[0].qemu(server))
    wait_for("the guest", lambda: run("virsh --connect", hosts[0].uri, "domstate", server["id"]).strip(), "running")


def test_a_live_migration_fails_without_the_volumes_own_image(site: Site, hosts: list[ComputeHost], name: str) -> None:
    one, two = hosts
    server = server_with(site, one, name)
    migrate = {"os-migrateLive": {"host": two.name, "block_migration": "auto"}}

    with name_taken(site, two, name):
        assert site.act(server, migrate, "ACTIVE")[HOST] == one.name
    assert site.act(server, migrate, "ACTIVE")[HOST] == two.name


def test_the_cloud_learns_where_another_cluster_sees_a_host_behind_nat(
    site: Site, hosts: list[ComputeHost], own_cluster: Callable[[], Cluster], name: str
) -> None:
    other = own_cluster()
    other.up("--osds 1")
    other.create_pool("far")
    keyring = other.dir / "far.keyring"
    keyring.write_text(other.ceph("auth get-or-create client.far", "mon", "profile rbd", "osd", "profile rbd pool=far"))
    backend = ["--pool", "far", "--user", "far", "--ceph-conf", other.conf, "--keyring", keyring]
    loligo("cloud backend add far", *backend, "--dir", site.cluster.dir)

    volumes = Volumes(site.cloud)
    volume_type = {"name": "far", "extra_specs": {"volume_backend_name": "far"}}
    site.cloud.ok("POST", f"{volumes.root}/types", {"volume_type": volume_type})
    volume = volumes.create(name, volume_type="far")
    server = site.boot(name, host=hosts[0].name)

    [monitor] = other.query("mon dump")["mons"]
    ports = ", ".join(entry["addr"].rpartition(":")[2] for entry in monitor["public_addrs"]["addrvec"])
    rule = f"tcp dport {{ {ports} }} snat to {NAT_ADDRESS}"
    run("nft -f -", stdin=f"table ip far {{\n chain out {{\n type nat hook postrouting priority 100; {rule}\n }}\n}}\n".encode())
    try:
        attach(site, server, volume)
        site.cloud.until("volume", volume, "in-use")
        assert NAT_ADDRESS in loligo("rbd -c", other.conf, "status", f"far/volume-{volume}")
        assert NAT_ADDRESS in re.findall("Ceph addresses (.*)", site.cluster.log(f"agent-{hosts[0].name}"))[-1]
    finally:
        site.delete_servers()
        run("nft delete table ip far")
