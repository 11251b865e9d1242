"""Fails unless the project `demo` is empty, as the administrator sees it. It keeps its security group `default`."""

import sys

from o_http import Cloud, wait

cloud = Cloud(sys.argv[1])
project = cloud.ok("GET", "/identity/v3/projects?name=demo")["projects"][0]["id"]
NETWORK = "networks subnets ports routers floatingips security-groups"
LISTS = [f"/network/v2.0/{kind}?project_id={project}" for kind in NETWORK.split()]
LISTS += [f"{cloud.paths[kind]}/detail?all_tenants=1&project_id={project}" for kind in ["server", "volume", "snapshot", "backup"]]
LISTS += [f"/image/v2/images?owner={project}&visibility=all", "/compute/v2.1/os-server-groups?all_projects=1"]


def leftovers():
    items = [(path, item) for path in LISTS for item in next(iter(cloud.ok("GET", path).values()))]
    return [(path, item["id"]) for path, item in items if item.get("name") != "default"]


wait("what the project has", leftovers, [], limit=30)
