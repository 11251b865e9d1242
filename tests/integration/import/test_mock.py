"""Imports of a mock: a source that fails, kills at random points, what cannot come, and what a handover would lose."""

import json
import os
import random

import pytest

from harness.built import IS_LONG
from harness.cloud import Login
from harness.mock_site import FLAVOR, IMPORT, Site, Target, id_of
from harness.wait import wait_for

SERVERS = 500 if IS_LONG else 60
KILLS = 30 if IS_LONG else 3
LBAAS = "/load-balancer/v2/lbaas"
PROJECT = id_of("projects", "p0")
USER = id_of("users", "p0")


@pytest.fixture(scope="module")
def imported(module_cluster):
    """A cloud that has imported a source with small pages, which is slow, fails, and forgets tokens. No test changes it."""
    site = Site(SERVERS)
    target = Target.create(module_cluster, site)
    site.serve(module_cluster.dir, page_size=40, trouble=0.15)
    assert "stays behind" not in target.run(IMPORT)
    return target


@pytest.fixture
def new_target(own_cluster, tmp_path):
    """Serves a site, and makes an empty cloud for it."""

    def make(site, **options):
        site.serve(tmp_path, **options)
        return Target.create(own_cluster(), site)

    return make


@pytest.fixture
def site():
    return Site(servers=1)


def records(admin):
    """All that the APIs show, without what each cloud has of its own."""
    paths = [f"/network/v2.0/{kind}" for kind in ["networks", "subnets", "ports", "routers", "floatingips", "trunks"]]
    paths += [f"{LBAAS}/{kind}" for kind in ["loadbalancers", "pools", "listeners", "healthmonitors", "l7policies"]]
    paths += [f"{admin.paths[kind]}/detail?all_tenants=1" for kind in ["server", "volume"]]

    shown = {}
    for path in paths:
        text = json.dumps(admin.ok("GET", path))
        shown[path.replace(admin.project, "")] = json.loads(text.replace(admin.address, "").replace(admin.project, ""))

    return shown


def uncommitted(admin):
    return sum(admin.ok("GET", "/import/status")["records"].values())


def server_path(name):
    return f"/compute/v2.1/servers/{id_of('servers', name)}"


def server_status(admin, name):
    return admin.ok("GET", server_path(name))["server"]["status"]


def balancer(admin, name):
    return admin.ok("GET", f"{LBAAS}/loadbalancers/{id_of('loadbalancers', name)}")["loadbalancer"]


def assert_finding(report, subject, cause):
    assert any(subject in line and cause in line for line in report.splitlines()), f"no {subject!r} with {cause!r} in\n{report}"


def add_router(site, name):
    """A router with a tunneled network of its own, which is returned."""
    network = site.network(name, "geneve", "10.0.0.0/16", PROJECT, segment=900)
    router = site.add("routers", name, project_id=PROJECT)
    site.port(f"{name}-interface", network, 1, PROJECT, "network:router_interface", router)
    return network


def test_an_import_keeps_passwords_leaves_amphorae_out_and_changes_nothing_at_the_source(imported):
    admin = imported.admin()
    Login(admin.openrc | {"OS_USERNAME": "p0", "OS_PASSWORD": "old", "OS_PROJECT_NAME": "p0"})
    assert "amphora" not in json.dumps(admin.ok("GET", "/network/v2.0/ports"))
    assert imported.site.changes == []


def test_kills_at_random_points_change_nothing(imported, new_target):
    seed = int(os.environ.get("SEED", random.randrange(1 << 32)))
    print(f"SEED={seed}")
    total = uncommitted(imported.admin())
    points = sorted(random.Random(seed).sample(range(1, total), KILLS))

    target = new_target(Site(SERVERS), page_size=40)
    for number, point in enumerate(points):
        admin = target.admin()
        process = target.start(IMPORT)
        # The records come so fast that a pause between two looks would miss the point.
        while process.poll() is None and uncommitted(admin) < point:
            pass

        process.kill()
        if number % 2:
            target.cluster.kill("cloud")
            target.cluster.up()
        process.communicate()

    target.run(IMPORT)
    assert uncommitted(target.admin()) == total
    assert records(target.admin()) == records(imported.admin())
    assert target.site.changes == []


def test_a_dry_run_names_what_cannot_come_and_stores_nothing(imported, tmp_path):
    site = Site(SERVERS)
    inner = (id_of("networks", "p0"), id_of("subnets", "p0"), "10.0.")
    site.server(900, PROJECT, USER, inner, flavor=FLAVOR | {"extra_specs": {"hw:cpu_policy": "dedicated"}})
    site.server(901, PROJECT, USER, inner, status="VERIFY_RESIZE")
    site.server(902, PROJECT, USER, inner)
    site.add("volumes", "sealed\x1b[2J", status="available", encrypted=True)
    site.port("card", inner, 999, PROJECT, "", "", {"binding:vnic_type": "direct"})
    site.add("listeners", "tls", protocol="TERMINATED_HTTPS")
    site.lists["servers"][0]["name"] = "renamed"
    site.serve(tmp_path, page_size=40)

    before = uncommitted(imported.admin())
    report = Target(imported.cluster, site).run(f"{IMPORT} --dry-run", code=1)
    assert uncommitted(imported.admin()) == before

    assert_finding(report, "server s900", "has not come")
    assert_finding(report, "server s901", "Confirm it")
    assert_finding(report, "volume s902", "No backend here has its image")
    assert_finding(report, "volume sealed?[2J", "Barbican")
    assert_finding(report, "port card", "direct")
    assert_finding(report, "listener tls", "in Barbican")
    assert_finding(report, "server renamed", "changed at the source")
    assert_finding(report, "service orchestration", "Nothing of it comes")


def test_what_has_no_place_here_is_named(imported, tmp_path):
    site = Site(SERVERS)
    endpoint = {"interface": "public", "region_id": "Two", "url": "http://two.invalid"}
    site.catalog.append({"type": "compute", "endpoints": [endpoint]})
    site.below("/network/v2.0/bgp-speakers", "bgp_speakers", "edge")
    site.below("/network/v2.0/network_segment_ranges", "network_segment_ranges", "tenants")
    site.below("/network/v2.0/default-security-group-rules", "default_security_group_rules", "ssh", protocol="tcp")
    site.serve(tmp_path)

    report = Target(imported.cluster, site).run(f"{IMPORT} --dry-run", code=1)
    assert_finding(report, "service compute", "region Two")
    assert_finding(report, "BGP speaker edge", "announces no routes")
    assert_finding(report, "network segment ranges", "tenants")
    assert_finding(report, "default security group rules", "ssh")

    # Of these, only the speaker is a loss that fails an import.
    site.children["/network/v2.0/bgp-speakers"].clear()
    Target(imported.cluster, site).run(f"{IMPORT} --dry-run")


def test_a_router_is_handed_over_and_back_with_its_servers_and_its_load_balancer(new_target):
    target = new_target(Site(SERVERS))
    target.run(IMPORT)
    admin = target.admin()
    for action in ["unshelve", "os-start"]:
        assert admin.ask("POST", f"{server_path('s0')}/action", {action: None})[0] == 409
    assert "is not handed over" in target.run("commit", code=1)

    kinds = [line.split()[0] for line in target.run("hand-over --router p0").splitlines()]
    assert kinds == ["router", "load-balancer"] + ["server"] * 50
    assert server_status(admin, "s0") == "ACTIVE"
    assert server_status(admin, "s50") == "SHELVED_OFFLOADED"
    wait_for("the balancer", lambda: balancer(admin, "p0")["provisioning_status"], "ACTIVE")
    assert balancer(admin, "p0")["listeners"] == [{"id": id_of("listeners", "p0")}]
    assert balancer(admin, "p1")["host"] == ""

    target.run("hand-back --server s7")
    wait_for("the balancer to leave its host", lambda: balancer(admin, "p0")["host"], "")
    assert server_status(admin, "s0") == "SHELVED_OFFLOADED"

    target.run("commit --force")
    assert admin.ask("POST", f"{server_path('s0')}/action", {"unshelve": None})[0] == 202
    assert uncommitted(admin) == 0


@pytest.mark.long
def test_a_router_behind_a_firewall_comes_disabled(site, new_target):
    add_router(site, "guarded")
    site.below("/network/v2.0/fwaas/firewall_groups", "firewall_groups", "wall", ports=[id_of("ports", "guarded-interface")])
    target = new_target(site)

    assert_finding(target.run(IMPORT, code=1), "firewall group wall", "come disabled")
    router = target.admin().ok("GET", f"/network/v2.0/routers/{id_of('routers', 'guarded')}")["router"]
    assert router["admin_state_up"] is False


@pytest.mark.long
def test_a_shelved_server_comes_with_its_reserved_volumes(site, new_target):
    site.server(910, PROJECT, USER, add_router(site, "shelf"), status="SHELVED_OFFLOADED", image="")
    data = site.lists["volumes"][-1]
    data.update(status="reserved", attachments=[])

    # It boots from a second volume.
    root = id_of("volumes", "root")
    site.lists["volumes"].append(data | {"id": root, "name": "root"})
    site.lists["servers"][-1]["os-extended-volumes:volumes_attached"].append({"id": root})
    site.images["volumes"].append(f"volume-{root}")
    site.images["vms"].remove(f"{id_of('servers', 's910')}_disk")
    for volume, device in [(data["id"], "/dev/vdb"), (root, "/dev/vda")]:
        site.below(f"{server_path('s910')}/os-volume_attachments", "volumeAttachments", device, volumeId=volume, device=device)

    target = new_target(site)
    target.run(IMPORT)
    target.run("hand-over --router shelf")
    admin = target.admin()
    assert server_status(admin, "s910") == "SHUTOFF"
    assert admin.ok("GET", f"{admin.paths['volume']}/{root}")["volume"]["attachments"][0]["device"] == "/dev/vda"


@pytest.mark.long
def test_nothing_stops_while_a_server_has_no_host(site, new_target):
    site.server(911, PROJECT, USER, add_router(site, "zoned"), **{"OS-EXT-AZ:availability_zone": "az1"})
    target = new_target(site)
    target.run(IMPORT)

    for flags in ["--dry-run", "--stop-at clouds.yaml"]:
        assert_finding(target.run(f"hand-over --router zoned {flags}", code=1), "server s911", "No valid host")
    assert site.changes == []


@pytest.mark.long
def test_a_deleted_server_is_no_obstacle_but_a_trunked_one_is(site, new_target):
    network = add_router(site, "stale")
    site.port("stale", network, 5, PROJECT, "compute:nova", id_of("servers", "deleted"))
    target = new_target(site)
    target.run(IMPORT)
    trial = "hand-over --router stale --stop-at clouds.yaml --dry-run"
    assert_finding(target.run(trial), id_of("servers", "deleted"), "Nova does not know it")

    parent, *_ = site.server(951, PROJECT, USER, site.public)
    subport, *_ = site.port("stale-subport", network, 6, PROJECT, "trunk:subport", "")
    tagged = {"port_id": subport, "segmentation_type": "vlan", "segmentation_id": 7}
    site.add("trunks", "stale", project_id=PROJECT, port_id=parent, sub_ports=[tagged])
    assert_finding(target.run(trial, code=1), "server s951", "would lose its router")
    assert site.changes == []


def test_nothing_stops_while_a_server_would_be_cut_off(site, new_target):
    network = add_router(site, "mixed")
    site.server(912, PROJECT, USER, network)
    site.server(913, PROJECT, USER, network, flavor=FLAVOR | {"extra_specs": {"hw:mem_page_size": "1GB"}})
    site.server(914, PROJECT, USER, network)
    site.lists["ports"][-1]["binding:vnic_type"] = "direct"
    target = new_target(site)
    target.run(IMPORT, code=1)
    assert_finding(target.run("hand-over --router mixed --dry-run"), id_of("servers", "s913"), "loses its router")

    hand_over = "hand-over --router mixed --stop-at clouds.yaml"
    report = target.run(hand_over, code=1)
    assert_finding(report, "server s913", "would lose its router")
    assert_finding(report, "server s914", "would lose its router")
    assert site.changes == []

    assert_finding(target.run(f"{hand_over} --force"), "server s913", "would lose its router")
    router = f"/network/v2.0/routers/{id_of('routers', 'mixed')}"
    assert sorted(site.changes) == [f"POST {server_path('s912')}/action", f"PUT {router}"]
