"""What an import or a handover would lose is named, or stops it. kills.py runs these checks."""
from mock_site import FLAVOR, id_of
from o_http import Cloud, same

IMPORT = "openstack clouds.yaml --hashes hashes"


def expect(said, subject, cause):
    assert any(subject in line and cause in line for line in said.splitlines()), f"FAILED: {subject}, {cause} in {said}"


def add_router(site, name, segment):
    """A router with a tunneled network of its own. Returns the arguments for a server on it."""
    project, user = id_of("projects", "p0"), id_of("users", "p0")
    network = site.network(name, "geneve", "10.0.0.0/16", project, segment=segment)
    router = site.add("routers", name, project_id=project)
    site.port(f"{name}-interface", network, 1, project, "network:router_interface", router)
    return project, user, network


def run(site, target, words, code):
    target.add_images(site)
    return target.run(words, code=code)


def what_has_no_place_here_is_named(site, target):
    endpoint = {"interface": "public", "region_id": "Two", "url": "http://two.invalid"}
    site.catalog.append({"type": "compute", "endpoints": [endpoint]})
    site.below("/network/v2.0/bgp-speakers", "bgp_speakers", "edge")
    site.below("/network/v2.0/network_segment_ranges", "network_segment_ranges", "tenants")
    site.below("/network/v2.0/default-security-group-rules", "default_security_group_rules", "ssh", protocol="tcp")
    said = run(site, target, f"{IMPORT} --dry-run", code=1)
    for subject, cause in [("service compute", "region Two"), ("BGP speaker edge", "announces no routes"),
                           ("network segment ranges", "tenants"), ("default security group rules", "ssh")]:
        expect(said, subject, cause)
    site.children["/network/v2.0/bgp-speakers"].clear()


def a_router_behind_a_firewall_comes_disabled(site, target):
    add_router(site, "guarded", 901)
    site.below("/network/v2.0/fwaas/firewall_groups", "firewall_groups", "wall", ports=[id_of("ports", "guarded-interface")])
    expect(run(site, target, IMPORT, code=1), "firewall group wall", "come disabled")
    router = Cloud(target.folder).ok("GET", f"/network/v2.0/routers/{id_of('routers', 'guarded')}")["router"]
    same(router["admin_state_up"], False)
    site.children["/network/v2.0/fwaas/firewall_groups"].clear()


def a_shelved_server_comes_with_its_reserved_volumes(site, target):
    place = add_router(site, "shelf", 902)
    site.server(910, *place, status="SHELVED_OFFLOADED", image="")
    server, data, root = id_of("servers", "s910"), site.lists["volumes"][-1], id_of("volumes", "root")
    data.update(status="reserved", attachments=[])
    site.lists["volumes"].append(data | {"id": root, "name": "root"})
    site.lists["servers"][-1]["os-extended-volumes:volumes_attached"].append({"id": root})
    site.images["volumes"].append(f"volume-{root}")
    site.images["vms"].remove(f"{server}_disk")
    for volume, device in [(data["id"], "/dev/vdb"), (root, "/dev/vda")]:
        site.below(f"/compute/v2.1/servers/{server}/os-volume_attachments", "volumeAttachments", device,
                   volumeId=volume, device=device)

    run(site, target, IMPORT, code=0)
    target.run("hand-over --router shelf")
    cloud = Cloud(target.folder)
    same(cloud.ok("GET", f"/compute/v2.1/servers/{server}")["server"]["status"], "SHUTOFF")
    same(cloud.ok("GET", f"{cloud.paths['volume']}/{root}")["volume"]["attachments"][0]["device"], "/dev/vda")


def nothing_stops_while_a_server_has_no_host(site, target):
    place = add_router(site, "zoned", 903)
    site.server(911, *place, **{"OS-EXT-AZ:availability_zone": "az1"})
    run(site, target, IMPORT, code=0)
    for flags in ["--dry-run", "--stop-at clouds.yaml"]:
        expect(target.run(f"hand-over --router zoned {flags}", code=1), "server s911", "No valid host")
    same(site.changes, [])


def a_deleted_server_is_no_obstacle_but_a_trunked_one_is(site, target):
    project, user, network = add_router(site, "stale", 951)
    site.port("stale", network, 5, project, "compute:nova", id_of("servers", "deleted"))
    run(site, target, IMPORT, code=0)
    trial = "hand-over --router stale --stop-at clouds.yaml --dry-run"
    expect(target.run(trial), id_of("servers", "deleted"), "Nova does not know it")

    parent, *_ = site.server(951, project, user, site.public)
    subport, *_ = site.port("stale-subport", network, 6, project, "trunk:subport", "")
    site.add("trunks", "stale", project_id=project, port_id=parent,
             sub_ports=[{"port_id": subport, "segmentation_type": "vlan", "segmentation_id": 7}])
    expect(target.run(trial, code=1), "server s951", "would lose its router")


def nothing_stops_while_a_server_would_be_cut_off(site, target):
    place = add_router(site, "mixed", 904)
    site.server(912, *place)
    site.server(913, *place, flavor=FLAVOR | {"extra_specs": {"hw:mem_page_size": "1GB"}})
    site.server(914, *place)
    site.lists["ports"][-1]["binding:vnic_type"] = "direct"
    run(site, target, IMPORT, code=1)
    expect(target.run("hand-over --router mixed --dry-run"), id_of("servers", "s913"), "loses its router")

    said = target.run("hand-over --router mixed --stop-at clouds.yaml", code=1)
    for name in ["s913", "s914"]:
        expect(said, f"server {name}", "would lose its router")
    same(site.changes, [])

    expect(target.run("hand-over --router mixed --stop-at clouds.yaml --force"), "server s913", "would lose its router")
    same(sorted(site.changes), [f"POST /compute/v2.1/servers/{id_of('servers', 's912')}/action",
                                f"PUT /network/v2.0/routers/{id_of('routers', 'mixed')}"])


# The last one leaves refusals behind, so that no later import succeeds.
CHECKS = [
    what_has_no_place_here_is_named,
    a_router_behind_a_firewall_comes_disabled,
    a_shelved_server_comes_with_its_reserved_volumes,
    nothing_stops_while_a_server_has_no_host,
    a_deleted_server_is_no_obstacle_but_a_trunked_one_is,
    nothing_stops_while_a_server_would_be_cut_off,
]
