"""Gives a cloud what DevStack gives its own: two members with their projects, a flavor, an image, and `block-storage`.

usage: tenants.py CLOUD_DIR. It writes the logins to CLOUD_DIR/tenants.yaml, under DevStack's names.
"""

import json
import pathlib
import sys

from o_http import IMAGES, Cloud, openrc


def create(cloud, path, kind, **fields):
    return cloud.ok("POST", path, {kind: fields})[kind]["id"]


def furnish(folder):
    """Returns the file of the logins."""
    cloud, rc = Cloud(folder), openrc(folder)
    roles = {role["name"]: role["id"] for role in cloud.ok("GET", "/identity/v3/roles")["roles"]}
    admin = cloud.ok("GET", "/identity/v3/users?name=admin")["users"][0]["id"]
    cloud.ok("PUT", f"/identity/v3/system/users/{admin}/roles/{roles['admin']}")

    def login(user, password, **scope):
        auth = {"auth_url": rc["OS_AUTH_URL"], "username": user, "password": password, "user_domain_id": "default"}
        return {
            "auth": auth | (scope or {"project_name": user, "project_domain_id": "default"}),
            "region_name": rc["OS_REGION_NAME"],
        }

    password = rc["OS_PASSWORD"]
    logins = {"devstack-admin": login("admin", password), "devstack-system-admin": login("admin", password, system_scope="all")}
    projects = {}
    for name, user in [("devstack", "demo"), ("devstack-alt", "alt_demo")]:
        projects[user] = create(cloud, "/identity/v3/projects", "project", name=user)
        user_id = create(cloud, "/identity/v3/users", "user", name=user, password=user)
        cloud.ok("PUT", f"/identity/v3/projects/{projects[user]}/users/{user_id}/roles/{roles['member']}")
        cloud.ok("PUT", f"/identity/v3/projects/{projects[user]}/users/{admin}/roles/{roles['admin']}")
        logins[name] = login(user, user)

    create(cloud, "/compute/v2.1/flavors", "flavor", name="m1.xlarge", ram=16384, vcpus=8, disk=160)
    image = cloud.ok(
        "POST", IMAGES, {"name": "cirros-uec", "disk_format": "raw", "container_format": "bare", "visibility": "public"}
    )
    cloud.ok("PUT", f"{IMAGES}/{image['id']}/file", b"no guest" * 131072)
    alias = create(cloud, "/identity/v3/services", "service", type="block-storage", name="cinder")
    url = rc["OS_AUTH_URL"].replace("/identity/v3", "/volume/v3")
    create(
        cloud, "/identity/v3/endpoints", "endpoint", service_id=alias, interface="public", url=url, region_id=rc["OS_REGION_NAME"]
    )
    path = pathlib.Path(folder, "tenants.yaml")
    path.write_text(json.dumps({"clouds": logins}))
    return path


def add_private_network(folder):
    """DevStack's project `demo` has one, with a router. DevStack also has the defaults for auto-allocation."""
    cloud = Cloud(folder)
    demo = cloud.ok("GET", "/identity/v3/projects?name=demo")["projects"][0]["id"]
    public = cloud.ok("GET", "/network/v2.0/networks?name=public")["networks"][0]["id"]
    cloud.ok("PUT", f"/network/v2.0/networks/{public}", {"network": {"is_default": True}})
    pool = {"name": "shared", "prefixes": ["10.91.0.0/16"], "default_prefixlen": 26, "shared": True, "is_default": True}
    create(cloud, "/network/v2.0/subnetpools", "subnetpool", **pool)
    network = create(cloud, "/network/v2.0/networks", "network", name="demo", project_id=demo)
    subnet = create(
        cloud, "/network/v2.0/subnets", "subnet", network_id=network, project_id=demo, ip_version=4, cidr="10.90.0.0/24"
    )
    router = create(
        cloud, "/network/v2.0/routers", "router", name="demo", project_id=demo, external_gateway_info={"network_id": public}
    )
    cloud.ok("PUT", f"/network/v2.0/routers/{router}/add_router_interface", {"subnet_id": subnet})


if __name__ == "__main__":
    furnish(sys.argv[1])
