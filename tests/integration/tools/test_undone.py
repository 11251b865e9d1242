"""The steps of `deploy apply` name each change of a command that they undo. Their host is a cluster of `up`."""

import json
import os
import re
from pathlib import Path

import pytest

from harness.built import LOLIGO
from harness.cloud import Login
from harness.cluster import loligo
from harness.corp import OPENLDAP, Operator
from harness.directories import Slapd, make_certificate
from harness.process import run

pytestmark = pytest.mark.long

ENTER = """mount --bind host/etc /etc/ceph
mount --bind host/lib /var/lib
mount --bind host/run /run
exec "$@" """
WARNING = re.compile(r"(.*) was set to (.*), and this file makes it (.*); to keep it so")


class Host:
    """It has the monitor and the cloud's member of a cluster, where the package has them."""

    def __init__(self, cluster):
        self.cluster = cluster

        for folder in "bin", "etc", "lib/loligo", "lib/ceph/mon", "run/ceph":
            Path("host", folder).mkdir(parents=True)
        Path("/etc/ceph").mkdir(exist_ok=True)

        Path("host/etc/ceph.conf").symlink_to(cluster.conf)
        Path("host/lib/loligo/cloud").symlink_to(cluster.dir / "cloud")
        Path("host/lib/ceph/mon/ceph-a").symlink_to(cluster.dir / "mon/ceph-a")
        Path("host/run/ceph/ceph-mon.a.asok").symlink_to(cluster.dir / "run/mon.a.asok")
        Path("host/bin/systemctl").write_text("#!/bin/sh\necho ActiveState=active\n")
        Path("host/bin/systemctl").chmod(0o755)

    @property
    def name(self):
        return Login.administrator(self.cluster.dir).ok("GET", "/compute/v2.1/os-services")["services"][0]["host"]

    def cloud(self, *words):
        return loligo("cloud", *words, "--dir", self.cluster.dir)

    def take(self, step, files=None, end="Done"):
        """Each setting that the step has warned of, with its former and its new value."""
        request = json.dumps({"Take": [step, files or {}]}) + "\n"
        path = f"PATH={Path('host/bin').absolute()}:{os.environ['PATH']}"
        printed = run("unshare --mount sh -ec", ENTER, "sh", "env", path, LOLIGO, "deploy", "serve", stdin=request)

        _, *lines, last = map(json.loads, printed.splitlines())
        assert end in last, last
        found = [WARNING.match(line["Said"][1]) for line in lines if line["Said"][0] == "Warning"]
        return {match[1]: (match[2], match[3]) for match in found if match}

    def reservation(self, memory_mib, **more):
        return {"host": self.name, "memory_mib": memory_mib, "cpus": 1, "is_explicit": False} | more


@pytest.fixture(scope="module")
def site(module_cluster):
    module_cluster.up("--osds 3 --osd-size 2G")
    module_cluster.up("--cloud --s3 --fake-hypervisor --fake-vcpus 16 --fake-memory 16G")
    return module_cluster


@pytest.fixture
def host(site, tmp_path):
    return Host(site)


def test_a_reserve_and_a_ratio(host):
    def apply(memory_mib):
        return host.take({"Reserve": [host.reservation(memory_mib, ram_allocation_ratio=1.5)]})

    assert apply(1024) == {}
    assert apply(2048) == {}

    host.cloud("host", "reserve", host.name, "--memory-mb=4096")
    host.cloud("host", "overcommit", host.name, "--ram-allocation-ratio=1", "--cpu-allocation-ratio=8")
    assert apply(2048) == {
        f"reserved_host_memory_mb of {host.name}": ("4096", "2048"),
        f"ram_allocation_ratio of {host.name}": ("1", "1.5"),
    }
    assert apply(2048) == {}

    # A step that fails has undone nothing yet.
    host.cloud("host", "reserve", host.name, "--memory-mb=4096")
    assert host.take({"Reserve": [host.reservation(1 << 30)]}, end="Failed") == {}
    assert list(apply(2048).values()) == [("4096", "2048")]

    # Release 0.5 has made no notes.
    host.cloud("host", "reserve", host.name, "--memory-mb=4096")
    Path("host/lib/loligo/applied.json").unlink()
    assert list(apply(2048).values()) == [("4096", "2048")]


def test_the_cpu_model(host):
    step = {"ChooseCpu": [{"models": [], "flags": {}}, []]}
    assert host.take(step) == {}

    host.cloud("cpu", "set", "--cpu-models=Nehalem")
    assert host.take({"ChooseCpu": [None, []]}) == {}
    assert "Nehalem" in host.take(step)["the guests' CPU model"][0]


def test_the_shared_address(host):
    host.cloud("address", "set", "127.0.0.1:5999")
    assert host.take({"ShareAddress": None}) == {"cloud_address": ("127.0.0.1:5999", "none")}
    assert host.take({"ShareAddress": "127.0.0.1:5999"}) == {}
    assert host.take({"ShareAddress": None}) == {}


def test_a_backend(host):
    host.take({"BackendPools": ["more", ["more"]]})
    files = {"keyring": host.cluster.ceph("auth get client.more")}
    Path("keyring").write_text(files["keyring"])

    step = {"ApplyBackends": {"more": {"rbd_pool": "more", "rbd_user": "more", "rbd_keyring_conf": "keyring"}}}
    assert host.take(step, files) == {}

    host.cloud("backend", "add", "more", "--pool=more", "--user=more", "--keyring=keyring", "--set=rbd_max_clone_depth=3")
    assert host.take(step, files) == {"the backend more": ("pool more (by command)", "pool more (by deploy)")}
    assert host.take(step, files) == {}


def test_a_directory(host, tmp_path, request):
    make_certificate(tmp_path)
    server = Slapd(tmp_path, "ldap")
    request.addfinalizer(server.kill)

    options = {key: str(value) for key, value in (OPENLDAP | {"url": server.url}).items()}
    step = {"ApplyDirectories": {"corp": options}}
    files = {name: Path(name).read_text() for name in ["corp-ca.pem", "ldap-password"]}
    assert host.take(step, files) == {}

    Operator(host.cluster.dir, tmp_path).apply(options | {"user_filter": "(uid=ann)"})
    assert list(host.take(step, files)) == ["the directory of corp"]
    assert host.take(step, files) == {}


@pytest.mark.parametrize(
    ("step", "user"), [({"IscsiUser": ["volumes"]}, "client.iscsi"), ({"OperatorUser": True}, "client.cloud-operator")]
)
def test_the_rights_of_a_user(host, step, user):
    host.take(step)
    assert host.take(step) == {}

    host.cluster.ceph("auth caps", user, "mon", "allow r")
    assert host.take(step)[f"the access of {user}"][0] == '{"mon":"allow r"}'


def test_a_data_pool(host):
    host.cluster.ceph("config set global mon_max_pg_per_osd 1000")
    step = {"DataPool": ["disks", {"k": 2, "m": 1, "failure_domain": "osd"}, []]}
    assert host.take(step) == {}

    loligo("rbd config pool remove disks rbd_default_data_pool -c", host.cluster.conf)
    assert host.take(step) == {"rbd_default_data_pool of disks": ("none", "disks.data")}


def test_the_endpoint_of_s3(host):
    openrc = host.cluster.dir / "openrc"
    files = {"openrc": openrc.read_text()}
    host.take({"JoinS3": "https://127.0.0.1:7480"}, files)
    assert host.take({"JoinS3": "https://127.0.0.1:7481"}, files) == {}

    loligo("s3 join-cloud --endpoint https://127.0.0.1:7482 --dir", host.cluster.dir)
    undone = host.take({"JoinS3": "https://127.0.0.1:7481"}, files)
    assert undone["the public endpoint of s3"] == ("https://127.0.0.1:7482", "https://127.0.0.1:7481")


def test_the_rule_of_a_pool(own_cluster, tmp_path):
    cluster = own_cluster()
    cluster.up("--osds 1 --osd-size 1G")
    cluster.create_pool("letters")
    host = Host(cluster)
    assert host.take("AllowSingleHost") == {}

    cluster.ceph("osd pool set letters crush_rule replicated_rule")
    assert host.take("AllowSingleHost")["crush_rule of letters"][0] == "replicated_rule"
