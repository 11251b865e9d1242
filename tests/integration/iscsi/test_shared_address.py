"""QEMU's initiator knows one portal. With a shared address it outlives the host of any gateway."""

import subprocess

import pytest

from harness.built import LOLIGO
from harness.cluster import loligo, loligo_refuses
from harness.hooks import CLUSTERS
from harness.iscsi import SECRET, export, make_pools, owner
from harness.process import run
from harness.storage_hosts import NETWORKS, StorageHosts
from harness.wait import wait_for, wait_until

pytestmark = pytest.mark.long

FRONT = NETWORKS["front"]
SHARED = f"{FRONT}.50"


@pytest.fixture
def hosts(monkeypatch):
    hosts = StorageHosts()
    CLUSTERS.append(hosts)
    monkeypatch.setenv("CEPH_CONF", str(hosts.conf))
    hosts.build([1, 1, 1])
    yield hosts
    CLUSTERS.remove(hosts)
    hosts.remove()


def holders():
    return [host for host in range(3) if f"{SHARED}/" in run(f"ip -n h{host} -4 address")]


def test_qemu_goes_on_when_the_holder_of_the_address_loses_power(hosts, background, tmp_path):
    make_pools()
    iqn = export("disk", "user")
    loligo("ceph auth get client.iscsi -o", tmp_path / "keyring")
    loligo_refuses(1, "192.0.2.9", "iscsi serve --listen 127.0.0.1:0 --shared-address 192.0.2.9")

    def start(host):
        flags = ["--listen", f"{FRONT}.{10 + host}", "--shared-address", SHARED, "-n", "client.iscsi", "-k", tmp_path / "keyring"]
        return background.start(f"gateway{host}", f"nsenter --net=/run/netns/h{host}", LOLIGO, "iscsi", "serve", *flags)

    gateways = [start(host) for host in range(3)]
    [first] = wait_until("a holder", holders)

    target = f"driver=iscsi,transport=tcp,portal={SHARED},target={iqn},user=user,password-secret=s"
    command = ["qemu-io", "--object", f"secret,id=s,data={SECRET}", "--image-opts", target]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as qemu:
        qemu.stdin.write("write -P 1 0 64k\n")
        qemu.stdin.flush()
        assert "wrote" in qemu.stdout.readline()
        assert owner(iqn) == f"{FRONT}.{10 + first}:3260"

        hosts.cut_power(first)
        gateways[first].kill()
        printed, _ = qemu.communicate("write -P 2 64k 64k\nread -P 1 0 64k\nread -P 2 64k 64k\n", timeout=300)

    assert qemu.returncode == 0
    assert (printed.count("wrote 65536"), printed.count("read 65536"), printed.count("failed")) == (1, 2, 0)

    [second] = holders()
    gateways[second].terminate()
    wait_for("the last gateway to take the address", holders, [3 - first - second])
