"""`loligo deploy apply` makes a cluster and its cloud on three bare hosts. A failure leaves their logs in target/lab."""

from pathlib import Path

import pytest

from harness.lab import openstack, working_folder
from harness.wait import wait_for

APPLY = "loligo deploy apply cluster.toml"

CLUSTER_TOML = """
[hosts.ceph1]
roles = ["mon", "admin", "cloud"]
osds = ["sdb"]

[hosts.ceph2]
roles = ["mon", "compute"]
osds = ["sdb"]
hypervisor = "fake"

[hosts.ceph3]
roles = ["mon", "compute"]
osds = ["sdb"]
hypervisor = "fake"
"""


@pytest.fixture(scope="module")
def admin(lab):
    """The host on which the file was applied."""
    admin, *_ = lab.add("ceph1", "ceph2", "ceph3")
    (working_folder(admin) / "cluster.toml").write_text(CLUSTER_TOML)
    admin(APPLY, "Storing openrc", "https://10.77.0.1:5000/dashboard/")
    return admin


def test_a_second_run_takes_no_host_into_the_cloud_again(admin):
    assert "into the cloud" not in admin(APPLY)


def test_tls_is_required_and_cannot_be_turned_off(admin):
    assert "mode: required" in admin("loligo tls status")
    assert "/root/my-cluster/ca.pem" in admin("grep CACERT openrc")

    (working_folder(admin) / "plain.toml").write_text(f"tls = false\n{CLUSTER_TOML}")
    assert "cannot be turned off" in admin("loligo deploy apply plain.toml", code=1)


def test_a_server_starts_on_a_compute_host_with_its_disks_in_rbd(admin):
    wait_for("both agents", lambda: openstack(admin, "compute service list -f value -c State").split(), ["up", "up"])

    Path("image").write_bytes(bytes(1 << 20))
    openstack(admin, "image create --file image blank")
    openstack(admin, "flavor create --ram 64 --disk 1 --swap 16 --ephemeral 1 small")

    create = "--os-compute-api-version 2.74 server create --flavor small --image blank --nic none --host ceph2 --wait one"
    assert openstack(admin, f"{create} -f value -c status").strip() == "ACTIVE"

    disks = admin("rbd ls vms")
    assert "_disk.swap" in disks
    assert "_disk.eph0" in disks
