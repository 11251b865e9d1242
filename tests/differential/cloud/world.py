"""What each sequence starts with on both sides. It is made once, and each side then returns to it."""

from collections.abc import Callable
from typing import Any

PASSWORD = "a password"
# With its role, and the project of that. The leaver keeps its token when a call takes its role away.
USERS = {
    "member_a": ("member", "a"),
    "reader_a": ("reader", "a"),
    "member_b": ("member", "b"),
    "reader_b": ("reader", "b"),
    "leaver": ("member", "a"),
}

# Kind, name, project, and whether it must stay as it is.
THINGS = [
    *(("project", name, name, True) for name in "ab"),
    *(("user", name, project, True) for name, (_, project) in USERS.items() if name.startswith("member")),
    *(("role", name, "admin", True) for name in ("member", "reader")),
    *(("flavor", name, "admin", True) for name in ("small", "large")),
    *((kind, f"{kind}_{project}", project, False) for project in "ab" for kind in ("network", "subnet", "security_group")),
    ("domain", "default", "admin", True),
    ("image", "base", "admin", True),
]
# Fixed things of these kinds may be in the path of a change, such as the project of a quota.
MAY_BE_NAMED = {"project", "user", "role", "domain"}
# Further names that the decks may use.
VALUES = [
    "public",
    "host",
    "backend",
    "backend_service",
    "leaver",
    "member",
    "first",
    "provider",
    "hypervisor",
    "compute_service",
]

IMAGE = bytes(512)

Ask = Callable[..., Any]


def make(ask: Ask) -> dict[str, str]:
    """`ask(service, method, path, body)` calls as the administrator, or as its `caller`. Gives the values of all names."""
    names: dict[str, str] = {}

    def create(name: str, service: str, path: str, key: str, **fields: Any) -> str:
        names[f"{name}.id"] = ask(service, "POST", path, {key: {"name": name} | fields})[key]["id"]
        return names[f"{name}.id"]

    for role in ask("identity", "GET", "/roles")["roles"]:
        names[f"{role['name']}{'_role' if role['name'] == 'admin' else ''}.id"] = role["id"]
    for project in "ab":
        create(project, "identity", "/projects", "project")
    for user, (role, project) in USERS.items():
        user_id = create(user, "identity", "/users", "user", password=PASSWORD)
        ask("identity", "PUT", f"/projects/{names[f'{project}.id']}/users/{user_id}/roles/{names[f'{role}.id']}")

    create("small", "compute", "/flavors", "flavor", vcpus=1, ram=128, disk=1)
    create("large", "compute", "/flavors", "flavor", vcpus=2, ram=256, disk=2)

    image = {"name": "base", "visibility": "public", "disk_format": "raw", "container_format": "bare"}
    names["base.id"] = ask("image", "POST", "/images", image)["id"]
    ask("image", "PUT", f"/images/{names['base.id']}/file", IMAGE)

    public = create("public", "network", "/networks", "network", **{"router:external": True, "is_default": True})
    create("public_subnet", "network", "/subnets", "subnet", network_id=public, cidr="10.0.0.0/20", ip_version=4)
    for net, project in enumerate("ab", start=1):
        owner = names[f"{project}.id"]
        network = create(f"network_{project}", "network", "/networks", "network", project_id=owner)
        subnet = {"project_id": owner, "network_id": network, "cidr": f"10.{net}.0.0/20", "ip_version": 4}
        create(f"subnet_{project}", "network", "/subnets", "subnet", **subnet)
        [group] = ask("network", "GET", "/security-groups", caller=f"member_{project}")["security_groups"]
        names[f"security_group_{project}.id"] = group["id"]

    [hypervisor] = ask("compute", "GET", "/os-hypervisors/detail")["hypervisors"]
    [pool] = ask("volume", "GET", "/scheduler-stats/get_pools")["pools"]
    [provider] = ask("placement", "GET", "/resource_providers")["resource_providers"]
    return names | {
        "default.id": "default",
        "default_type.id": ask("volume", "GET", "/types/default")["volume_type"]["id"],
        "public": public,
        "leaver": names["leaver.id"],
        "member": names["member.id"],
        "first": names["a.id"],
        "backend": pool["name"],
        "backend_service": pool["name"].split("#")[0],
        "host": hypervisor["service"]["host"],
        "hypervisor": hypervisor["id"],
        "provider": provider["uuid"],
        "compute_service": hypervisor["service"]["id"],
    }
