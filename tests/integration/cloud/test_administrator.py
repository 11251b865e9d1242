"""A new cloud's administrator: who is one, a second factor for `admin`, and the files that let a node join."""

import json

import openstack
import pytest

from harness.cloud import Login
from harness.cluster import loligo, loligo_refuses, read_exports
from harness.process import free_port, run

SECRET = "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ"


@pytest.fixture(scope="module")
def site(module_cluster):
    module_cluster.up("--osds 1 --osd-size 8G")
    module_cluster.configure_cloud("[identity]\npassword_hash_rounds = 4")
    module_cluster.up("--cloud --fake-hypervisor --tls")
    return module_cluster


def passcode():
    return run("oathtool --totp --base32", SECRET).strip()


def test_the_admin_of_a_project_rules_only_that_project(cloud, name):
    boss = cloud.new_member(name, "admin")
    assert boss.ask("GET", "/identity/v3/users")[0] == 403
    assert boss.ask("GET", "/compute/operator/health")[0] == 403
    boss.ok("POST", "/network/v2.0/networks", {"network": {"name": name}})


def test_a_join_file_has_no_secret_and_ends_when_it_is_replaced_or_withdrawn(site, tmp_path):
    secret = (site.dir / "cloud/secret").read_text()
    addresses = [f"127.0.0.1:{free_port()}", "--peer", f"127.0.0.1:{free_port()}", "--own-peer", f"127.0.0.1:{free_port()}"]
    for file in "first", "second":
        loligo("cloud member add b", *addresses, "--dir", site.dir, "--out", tmp_path / file)
        assert secret.strip() not in (tmp_path / file).read_text()

    loligo_refuses(1, "member add` again", "cloud join", tmp_path / "first", "--dir", tmp_path / "a")
    assert not (tmp_path / "a").exists()

    loligo("cloud join", tmp_path / "second", "--dir", tmp_path / "b")
    assert (tmp_path / "b/secret").read_text() == secret
    assert "password_hash_rounds" in (tmp_path / "b/cloud.conf").read_text()

    loligo("cloud member remove b --dir", site.dir)
    loligo_refuses(1, "member add` again", "cloud join", tmp_path / "second", "--dir", tmp_path / "c")


def test_a_join_file_works_once_and_an_interrupted_join_can_be_repeated(site, tmp_path):
    addresses = [f"127.0.0.1:{free_port()}", "--peer", f"127.0.0.1:{free_port()}", "--own-peer", f"127.0.0.1:{free_port()}"]
    loligo("cloud member add c", *addresses, "--dir", site.dir, "--out", "file")

    loligo_refuses(1, "has a store already", "cloud join file --dir", site.dir / "cloud")

    # This join fetches the secret, and then fails.
    (tmp_path / "first/cloud.conf").mkdir(parents=True)
    loligo_refuses(1, "cannot write", "cloud join file --dir first")
    loligo_refuses(1, "was used already", "cloud join file --dir second")

    (tmp_path / "first/cloud.conf").rmdir()
    loligo("cloud join file --dir first")
    assert (tmp_path / "first/secret").read_text() == (site.dir / "cloud/secret").read_text()
    assert not (tmp_path / "first/join-claim").exists()

    loligo_refuses(1, "was used already", "cloud join file --dir second")
    assert not (tmp_path / "second").exists()
    loligo("cloud member remove c --dir", site.dir)


def test_all_tools_work_when_admin_has_a_second_factor(site):
    admin = Login.administrator(site.dir)
    enrolment = {"secret": SECRET, "passcode": passcode(), "password": admin.openrc["OS_PASSWORD"]}
    admin.ok("PUT", f"/identity/v3/users/{admin.user}/totp", enrolment)
    loligo_refuses(1, "second factor", "tls status --dir", site.dir)

    loligo("cloud issue-credential --dir", site.dir, "--passcode", passcode())
    openrc = read_exports(site.dir / "openrc")
    assert not openrc["OS_PASSWORD"]

    loligo("tls status --dir", site.dir)
    site.up("--steward")
    assert json.loads(loligo("schedule list --json --dir", site.dir))["schedules"] == {}

    admin.openrc = openrc
    assert sorted(admin.openstack("user list -f value -c Name").split()) == ["admin", "loligo-steward"]

    config = openstack.config.OpenStackConfig(config_files=[f"{site.dir}/clouds.yaml"], load_envvars=False)
    by_yaml = openstack.connection.Connection(config=config.get_one("loligo"))
    assert sorted(user.name for user in by_yaml.identity.users()) == ["admin", "loligo-steward"]
