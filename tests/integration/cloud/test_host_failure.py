"""Hosts with real guests that fail. All hosts, the cloud and the OSDs share one address."""

import os
import re
import signal
import time

import pytest

from harness.cluster import loligo
from harness.compute_hosts import SECTOR, ComputeHost, Site
from harness.process import Background, run, run_bytes
from harness.wait import wait_for, wait_until

pytestmark = pytest.mark.long

HOST = "OS-EXT-SRV-ATTR:host"
# OVMF leaves this part of its file of variables alone.
EVENT_LOG = 0x40000
MARK = b"kept by the cloud"


@pytest.fixture(scope="module")
def site(module_cluster):
    site = Site(module_cluster)
    [own] = site.cloud.ok("GET", "/compute/v2.1/os-services")["services"]
    site.cloud.ok("PUT", "/compute/v2.1/os-services/disable", {"host": own["host"], "binary": "nova-compute"})
    return site


@pytest.fixture(scope="module")
def hosts(site):
    background = Background(site.cluster.dir / "log")
    hosts = [ComputeHost(site, name, background) for name in ["one", "two"]]
    for host in hosts:
        wait_until(f"the identity of {host.name}", lambda host=host: "all guests" in site.cluster.log(f"agent-{host.name}"))

    yield hosts
    for host in hosts:
        host.thaw_agent()
    background.stop_all()


def boots(site, server):
    """For each sector that the guest has written, the number of its boot."""
    conf = site.cluster.conf
    info = loligo("rbd -c", conf, "info", f"vms/{server['id']}_disk")
    first_object = f"{re.search(r'block_name_prefix: (.*)', info)[1]}.{0:016}"
    return run_bytes("rados -c", conf, "-p", "vms", "get", first_object, "-")[SECTOR::SECTOR].rstrip(b"\0")


def fenced_hosts(site):
    entries = site.cluster.ceph("osd blocklist ls").splitlines()
    return [entry.split(":0/0 ")[0] for entry in entries if ":0/0 " in entry]


def fence_address(host, server):
    """It stands for the identity under which this guest logs in."""
    [login] = set(re.findall("username='(.*)'", run("virsh --connect", host.uri, "dumpxml", server["id"])))
    identity = int(login.removeprefix("cinder.host-"), 16)
    return f"[100::{identity >> 16:x}:{identity & 0xFFFF:x}]".replace("::0:", "::")


def fence_trouble(site):
    return " ".join(re.findall(r"^openstack_nova_host_fence\{.*", site.cloud.ok("GET", "/compute/metrics").decode(), re.M))


def test_uefi_variables_follow_a_server_until_it_is_rebuilt(site, hosts):
    one, two = hosts
    image = site.upload("uefi", hw_firmware_type="uefi")
    server = site.boot("uefi", host=one.name, imageRef=image)

    def variables(host):
        return host.libvirt / f"lib/qemu/nvram/{server['OS-EXT-SRV-ATTR:instance_name']}_VARS.fd"

    site.act(server, {"os-stop": None}, "SHUTOFF")
    with open(variables(one), "r+b") as file:
        file.seek(EVENT_LOG)
        file.write(MARK)

    site.act(server, {"migrate": None}, "VERIFY_RESIZE")
    site.act(server, {"confirmResize": None}, "SHUTOFF")
    assert site.act(server, {"os-start": None}, "ACTIVE")[HOST] == two.name
    assert MARK in variables(two).read_bytes()
    wait_until("the firmware to run", lambda: "BdsDxe" in two.console(server))

    site.act(server, {"rebuild": {"imageRef": image}}, "ACTIVE")
    assert MARK not in variables(two).read_bytes()
    site.delete_servers()


def test_a_frozen_host_loses_its_server_only_when_the_guest_is_frozen_too(site, hosts):
    one, two = hosts
    server = site.boot("writer", host=one.name)
    wait_until("the guest to write", lambda: "." in one.console(server))
    fence = fence_address(one, server)

    one.freeze_agent()
    wait_until("the guest to spare its host", lambda: "its guests reach the storage" in fence_trouble(site))
    assert fenced_hosts(site) == []

    qemu = one.qemu(server)
    os.kill(qemu, signal.SIGSTOP)
    frozen_at = time.monotonic()
    wait_for("the server to move", lambda: site.cloud.find("server", "writer")[HOST], two.name)
    wait_until("the new guest to write", lambda: "." in two.console(server))
    print(f"the guest writes again after {time.monotonic() - frozen_at:.1f} s")
    assert fenced_hosts(site) == [fence]

    written = boots(site, server).count(1)
    os.kill(qemu, signal.SIGCONT)
    wait_until("the old guest's write to be refused", lambda: "!" in one.console(server))
    assert one.console(server).count(".") <= written

    sectors = boots(site, server)
    assert sectors == b"\1" * written + b"\2" * (len(sectors) - written)

    one.thaw_agent()
    wait_until("the old guest to be destroyed", lambda: not one.has_domain(server))
    wait_for("the fence to be lifted", lambda: fenced_hosts(site), [])
    site.delete_servers()


def test_a_fence_that_the_records_lack_moves_the_servers_and_is_lifted(site, hosts):
    one, two = hosts
    wait_until("the host to be up", one.is_up)
    server = site.boot("fenced", host=one.name)
    wait_until("the guest to write", lambda: "." in one.console(server))
    fence = fence_address(one, server)

    # As a cloud leaves it whose records are then restored.
    site.cluster.ceph("osd blocklist add", f"{fence}:0/0", 10 * 365 * 86_400)
    wait_until("the guest's write to be refused", lambda: "!" in one.console(server))

    wait_for("the server to move", lambda: site.cloud.find("server", "fenced")[HOST], two.name)
    wait_until("the new guest to write", lambda: "." in two.console(server))
    wait_until("the old guest to be destroyed", lambda: not one.has_domain(server))
    wait_for("the fence to be lifted", lambda: fenced_hosts(site), [])
    site.delete_servers()
