"""The steward has a user of its own, the last administrator stays, and one command makes a new one."""

import json

import pytest

from harness.backups import NEVER, Store, User, blocked
from harness.built import LOLIGO
from harness.cluster import loligo, read_exports
from harness.wait import wait_until

IDENTITY = "/identity/v3"


@pytest.fixture(scope="module")
def site(module_cluster):
    module_cluster.up("--osds 1 --osd-size 2G")
    module_cluster.configure_cloud("[identity]\npassword_hash_rounds = 4")
    module_cluster.up("--cloud --fake-hypervisor --steward")
    return module_cluster


@pytest.fixture
def admin(site, monkeypatch):
    monkeypatch.setenv("CEPH_CONF", str(site.conf))
    return User.administrator(site.dir)


def role_id(admin):
    return admin.ok("GET", f"{IDENTITY}/roles?name=admin")["roles"][0]["id"]


def stewards_user(admin, site):
    """The name of the user that the steward logs in as."""
    link = json.loads(site.ceph("config-key get steward/cloud/link"))
    identity = {"methods": ["application_credential"], "application_credential": {"id": link["id"], "secret": link["secret"]}}
    return admin.ok("POST", f"{IDENTITY}/auth/tokens", {"auth": {"identity": identity}})["token"]["user"]["name"]


@pytest.mark.parametrize(
    ("method", "path", "body"),
    [
        ("PATCH", "/projects/{project}", {"project": {"name": "renamed"}}),
        ("PATCH", "/users/{user}", {"user": {"enabled": False}}),
        ("PATCH", "/projects/{project}", {"project": {"enabled": False}}),
        ("PATCH", "/domains/default", {"domain": {"enabled": False}}),
        ("PATCH", "/domains/default", {"domain": {"name": "renamed"}}),
        ("DELETE", "/projects/{project}/users/{user}/roles/{role}", None),
        ("DELETE", "/projects/{project}", None),
        ("DELETE", "/users/{user}", None),
    ],
)
def test_no_request_locks_the_last_administrator_out(admin, method, path, body):
    path = path.format(user=admin.user, project=admin.project, role=role_id(admin))
    status, answer = admin.ask(method, IDENTITY + path, body)
    assert status == 409
    assert "last administrator" in answer["error"]["message"]
    admin.ok("GET", f"{IDENTITY}/users")


def test_the_last_administrator_stays_in_the_group_that_makes_it_one(admin, name):
    role = role_id(admin)
    group = admin.ok("POST", f"{IDENTITY}/groups", {"group": {"name": name}})["group"]["id"]
    membership = f"{IDENTITY}/groups/{group}/users/{admin.user}"
    of_group = f"{IDENTITY}/projects/{admin.project}/groups/{group}/roles/{role}"
    of_user = f"{IDENTITY}/projects/{admin.project}/users/{admin.user}/roles/{role}"
    admin.ok("PUT", membership)
    admin.ok("PUT", of_group)
    admin.ok("DELETE", of_user)

    for path in membership, of_group, f"{IDENTITY}/groups/{group}":
        assert admin.ask("DELETE", path)[0] == 409

    admin.ok("PUT", of_user)
    admin.ok("DELETE", f"{IDENTITY}/groups/{group}")


def test_a_link_of_an_earlier_release_moves_to_the_stewards_own_user_and_a_backup_goes_on(site, admin, background, tmp_path):
    store = Store(tmp_path / "store", tmp_path / "key")
    store.backup("store add earlier")
    volume = admin.new_volume("saved")
    store.backup("create", f"volume:{volume}")
    loligo("backup store remove earlier")

    credentials = f"{IDENTITY}/users/{admin.user}/application_credentials"
    former = admin.ok("POST", credentials, {"application_credential": {"name": "loligo-steward"}})["application_credential"]
    link = json.loads(site.ceph("config-key get steward/cloud/link")) | {"id": former["id"], "secret": former["secret"]}
    site.ceph("config-key set steward/cloud/link", json.dumps(link))
    assert stewards_user(admin, site) == "admin"

    # A run logs in, reads the earlier backups, and then asks the cloud for the volume's settings.
    [earlier] = store.folder.glob("snapshots/*")
    with blocked(earlier) as is_reached:
        cold = {"HOME": tmp_path, "XDG_CACHE_HOME": tmp_path}
        run = background.start("backup", LOLIGO, "backup", "create", f"volume:{volume}", *store.flags, env=cold)
        wait_until("the run to read the earlier backup", lambda: is_reached() or run.poll() is not None)
        assert run.poll() is None
        site.up()

    assert run.wait() == 0, background.log("backup")
    assert stewards_user(admin, site) == "loligo-steward"
    admin.ok("DELETE", f"{admin.paths['volume']}/{volume}")
    admin.until("volume", volume, "gone")

    site.up()
    assert admin.ok("GET", credentials)["application_credentials"] == []


def test_backups_go_on_without_admin_and_one_command_brings_it_back(site, admin, tmp_path, name):
    Store(tmp_path / "store", tmp_path / "key").backup("store add here")
    loligo("schedule add nightly backup cloud --store here", *NEVER)
    second = admin.add_user(name, "admin", "admin")
    second.ok("DELETE", f"{IDENTITY}/users/{admin.user}")
    assert "1 backup made" in loligo("schedule run nightly")

    assert "the new password of admin" in loligo("cloud reset-password --dir", site.dir)
    site.up()
    User.administrator(site.dir).ok("DELETE", f"{IDENTITY}/users/{second.user}")


@pytest.mark.long
def test_a_password_is_reset_while_three_nodes_run(own_cluster):
    cluster = own_cluster()
    cluster.up("--osds 1 --osd-size 2G --cloud --fake-hypervisor --members 3")
    former = User.administrator(cluster.dir)

    [*_, follower] = sorted(folder for folder in cluster.dir.glob("cloud*") if (folder / "store.db").exists())
    loligo("cloud reset-password --dir", follower)
    User(read_exports(follower / "openrc")).ok("GET", f"{IDENTITY}/users")
    assert former.ask("GET", f"{IDENTITY}/users")[0] == 401
    assert len(json.loads(loligo("cloud member list --json --dir", cluster.dir))["members"]) == 3
