"""A drill restores a server on networks of its own, sees it boot, and deletes what it has made and nothing else."""

import time

import pytest

from harness.backups import NEVER, SERVERS, Store, User, assert_has, await_next_second, write
from harness.built import LOLIGO
from harness.cluster import loligo, loligo_refuses
from harness.wait import wait_for, wait_until

pytestmark = pytest.mark.long

NETWORK = "/network/v2.0"
PROJECTS = "/identity/v3/projects"


class Site:
    """Only `web` has a guest agent, which is the one sign of life that a fake guest gives."""

    def __init__(self, cluster):
        self.cluster = cluster
        cluster.up("--osds 1 --osd-size 8G")
        cluster.configure_cloud("[identity]\npassword_hash_rounds = 4")
        cluster.up("--cloud --fake-hypervisor --fake-vcpus 16 --fake-memory 16G --empty --steward")
        self.admin = admin = User.administrator(cluster.dir)

        private = {"id": "least", "name": "least", "ram": 64, "vcpus": 1, "disk": 1, "os-flavor-access:is_public": False}
        admin.ok("POST", "/compute/v2.1/flavors", {"flavor": private})
        ann = admin.add_user("ann", "shop")
        admin.ok("POST", "/compute/v2.1/flavors/least/action", {"addTenantAccess": {"tenant": ann.project}})
        admin.ok("PUT", "/compute/v2.1/os-quota-class-sets/default", {"quota_class_set": {"instances": 0}})
        admin.ok("PUT", f"/compute/v2.1/os-quota-sets/{ann.project}", {"quota_set": {"instances": 9}})

        self.web = ann.new_server("web", [ann.new_volume("data")], {"hw_qemu_guest_agent": "yes"})
        self.mute = ann.new_server("mute")
        for network in admin.ok("GET", f"{NETWORK}/networks")["networks"]:
            admin.ok("PUT", f"{NETWORK}/networks/{network['id']}", {"network": {"shared": True}})

        # Neither a name nor a tag alone makes a project a drill's.
        admin.ok("POST", PROJECTS, {"project": {"name": "loligo-drill-1-0123456789abcdef"}})
        admin.ok("PUT", f"{PROJECTS}/{ann.project}/tags/loligo-drill")

        self.store = Store(cluster.dir / "store", cluster.dir / "store.key")
        self.store.backup("store add here")
        for byte in 1, 2:
            write(f"vms/{self.mute}_disk", byte)
            await_next_second(time.time())
            self.store.backup("create server:web server:mute")
        write(f"vms/{self.mute}_disk", 3)

    def everything(self):
        lists = {
            "projects": PROJECTS,
            "users": "/identity/v3/users",
            "servers": f"{SERVERS}?all_tenants=1",
            "volumes": f"{self.admin.paths['volume']}?all_tenants=1",
            "networks": f"{NETWORK}/networks",
            "ports": f"{NETWORK}/ports",
        }
        found = {kind: {entry["id"] for entry in self.admin.ok("GET", path)[kind]} for kind, path in lists.items()}
        groups = self.admin.ok("GET", f"{NETWORK}/security-groups")["security_groups"]
        strays = [group for group in groups if group["project_id"] not in found["projects"]]
        return found, strays, self.admin.ok("GET", "/compute/v2.1/flavors/least/os-flavor-access")

    def await_copy(self, *known):
        def running():
            servers = self.admin.ok("GET", f"{SERVERS}/detail?all_tenants=1&status=ACTIVE")["servers"]
            return [server for server in servers if server["id"] not in (self.web, self.mute, *known)]

        [copy] = wait_until("the copy to run", running)
        return copy

    def has_alert(self):
        return "DRILL_FAILED" in self.cluster.query("health")["checks"]


@pytest.fixture(scope="module")
def module_site(module_cluster):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("CEPH_CONF", str(module_cluster.conf))
        yield Site(module_cluster)


@pytest.fixture
def site(module_site):
    before = module_site.everything()
    yield module_site
    wait_for("all to be as before", module_site.everything, before)


def test_a_server_that_boots_passes(site):
    before = site.everything()
    loligo("schedule add weekly drill server:web --store here", *NEVER)
    assert loligo("schedule run weekly").strip() == "1 server restored and booted"
    assert site.everything() == before
    assert "boots: its guest agent answers" in site.cluster.log("steward")


def test_a_copy_is_isolated_and_one_that_does_not_boot_is_an_alert(site, background):
    loligo("schedule add weekly drill server:mute --store here", *NEVER)
    background.start("run", LOLIGO, "schedule", "run", "weekly")
    copy = site.await_copy()

    [root] = copy["os-extended-volumes:volumes_attached"]
    assert_has(f"volumes/volume-{root['id']}", 2)
    [port] = site.admin.ok("GET", f"{NETWORK}/ports?device_id={copy['id']}")["ports"]
    network = site.admin.ok("GET", f"{NETWORK}/networks/{port['network_id']}")["network"]
    assert (network["project_id"], network["shared"]) == (copy["tenant_id"], False)

    site.store.backup("create cloud")
    assert site.store.backups(copy["id"]) == []

    site.admin.ok("POST", f"{SERVERS}/{copy['id']}/action", {"os-stop": None})
    wait_until("the alert", site.has_alert)
    assert "SHUTOFF before it has booted" in site.cluster.ceph("health detail")
    loligo("schedule remove weekly")
    wait_until("the alert to end", lambda: not site.has_alert())


def test_the_copy_of_a_killed_drill_is_deleted_and_the_drill_is_repeated(site, background):
    loligo("schedule add killed drill server:mute --store here", *NEVER)
    background.start("run", LOLIGO, "schedule", "run", "killed")
    first = site.await_copy()

    site.cluster.kill("steward")
    site.cluster.up()
    site.await_copy(first["id"])
    wait_for("the first project to go", lambda: site.admin.ask("GET", f"{PROJECTS}/{first['tenant_id']}")[0], 404)

    site.cluster.kill("steward")
    site.cluster.up()
    wait_until("the alert", site.has_alert)


def test_a_named_server_without_a_backup_fails(site, tmp_path):
    Store(tmp_path / "store", tmp_path / "key").backup("store add empty")
    loligo("schedule add bare drill server:web --store empty", *NEVER)
    loligo_refuses(1, "the store has no backup of it", "schedule run bare")
    loligo_refuses(1, "a drill is for servers", "schedule add wrong drill records --store here", *NEVER)


def test_a_drill_whose_servers_have_no_backups_warns_that_it_has_restored_nothing(site, tmp_path):
    Store(tmp_path / "store", tmp_path / "key").backup("store add new")
    loligo("schedule add early drill cloud --store new", *NEVER)
    assert "has no backup yet" in loligo("schedule run early")

    [line] = wait_until("the warning", lambda: site.cluster.health_checks().get("SCHEDULE_EMPTY"))
    assert line.startswith("early found nothing to restore")
    loligo("schedule remove early")
