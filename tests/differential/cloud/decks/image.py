"""Glance."""

from differential.cloud.templates import BOOL, FILE, TEXT, Maybe, Mix, Often, One, reads, resource
from differential.cloud.templates import Operation as Op

IMAGE = "/images/{image}"
MEMBER = f"{IMAGE}/members/{{theirs}}"
NAMESPACE = "/metadefs/namespaces/{namespace}"
PATCH = {"Content-Type": "application/openstack-images-v2.1-json-patch"}

VISIBILITY = One("private", "shared", "community", "community", "public")
NEW = {
    "name": "{name}",
    "disk_format": "raw",
    "container_format": "bare",
    "visibility": Maybe("private", "shared", "community"),
    "protected": Maybe(BOOL),
    "min_disk": Maybe(1, 2),
    "min_ram": Maybe(64, 200),
    "tags": Maybe(["{tag}"]),
    "k1": Maybe("v1"),
}
USES = "of_image other:of_image other:download download other:show_image other:list_image server"
LISTING = One(
    {"sort": One("name:asc", "name:desc"), "limit": One(1, 2), "marker": Maybe("{image}")},
    {"visibility": One("shared", "community", "private", "all"), "member_status": Often("all", "pending", "accepted")},
    {
        "name": Maybe("{image.name}"),
        "status": Maybe("active", "in:queued,deactivated"),
        "tag": Maybe("{tag}"),
        "owner": Maybe("{theirs}"),
    },
    {"os_hidden": Maybe(True), "protected": Maybe("true"), "k1": Maybe("v1"), "size_min": Maybe(1)},
)


def patch(label: str, change, **options) -> Op:
    return Op(f"PATCH {IMAGE} {label}", [change], headers=PATCH, label=label, **options)


def replace(field: str, value) -> dict:
    return {"op": "replace", "path": f"/{field}", "value": value}


USE = [
    *resource("/images", "image", "", NEW, None, LISTING, at_once="upload", then="share hide deactivate of_image", weight=4),
    Op("POST /images empty", NEW, makes="image", then="stage stage upload of_image deactivate download", weight=2),
    Op(f"PUT {IMAGE}/file", FILE, label="upload", weight=0.5),
    Op(f"PUT {IMAGE}/stage", FILE, label="stage", at_once="import", weight=0.5),
    Op(f"POST {IMAGE}/import", {"method": {"name": "glance-direct"}}, label="import", then="show_image", weight=0.5),
    Op(f"GET {IMAGE}/file", label="download"),
    *reads(f"{IMAGE}/tasks", f"{IMAGE}/members"),
    patch("hide", One(replace("visibility", VISIBILITY), replace("os_hidden", BOOL)), then=f"{USES} show_member", weight=3),
    patch(
        "attribute",
        One(replace("name", "{name}"), replace("protected", BOOL), replace("min_disk", 2), replace("tags", ["{tag}"])),
        then="delete_image of_image",
        weight=2,
    ),
    patch(
        "fixed",
        One(replace("disk_format", "qcow2"), replace("owner", "{theirs}"), replace("status", "active"), replace("size", 1)),
    ),
    patch(
        "property",
        One({"op": One("add", "replace"), "path": "/{key}", "value": TEXT}, {"op": "remove", "path": "/{key}"}),
        weight=2,
    ),
    Op(f"POST {IMAGE}/actions/deactivate", label="deactivate", then=f"{USES} reactivate admin:download share hide", weight=2),
    Op(f"POST {IMAGE}/actions/reactivate", label="reactivate"),
    Op(f"PUT {IMAGE}/tags/{{tag}}", then="untag list_image"),
    Op(f"DELETE {IMAGE}/tags/{{tag}}", label="untag"),
    Op(
        f"POST {IMAGE}/members",
        {"member": "{theirs}"},
        label="share",
        then=f"answer answer hide unshare show_member {USES}",
        weight=3,
    ),
    Op(
        f"PUT {IMAGE}/members/{{mine}}",
        {"status": One("accepted", "accepted", "rejected")},
        by="other",
        label="answer",
        then=f"hide other:hide other:delete_image {USES}",
    ),
    Op(f"GET {MEMBER}", label="show_member"),
    Op(f"DELETE {MEMBER}", label="unshare", then=USES),
    *reads(
        "/^",
        "/^versions",
        "/info/import",
        "/info/usage",
        "/schemas/image",
        "/schemas/metadefs/namespace",
        label="about",
        weight=0.4,
    ),
]

PROPERTY = {"title": "A title", "type": "string", "description": Maybe("some text"), "enum": Maybe(["x", "y"])}
ADMIN = {"by": "admin", "weight": 0.5}
BY_NAME = ADMIN | {"is_known_by_name": True}
SPACE = {"visibility": Often("public", "private"), "protected": Maybe(BOOL), "description": Maybe("some text")}

METADEFS = [
    *resource(
        "/metadefs/namespaces",
        "namespace",
        "",
        Mix({"namespace": "{name}"}, SPACE),
        Mix({"namespace": "{namespace}"}, SPACE),
        **BY_NAME,
    ),
    *resource(
        f"{NAMESPACE}/properties",
        "property",
        "",
        Mix({"name": "{name}"}, PROPERTY),
        Mix({"name": "{property}"}, PROPERTY),
        **BY_NAME,
    ),
    *resource(
        f"{NAMESPACE}/objects",
        "object",
        "",
        {"name": "{name}", "properties": Often({"k1": PROPERTY})},
        {"name": "{object}", "description": "new"},
        **BY_NAME,
    ),
    Op(f"POST {NAMESPACE}/tags/{{name}}", makes="namespace_tag", **BY_NAME),
    Op(f"POST {NAMESPACE}/tags", {"tags": [{"name": "{tag}"}, {"name": "{name}"}]}, **ADMIN),
    Op(f"PUT {NAMESPACE}/tags/{{namespace_tag}}", {"name": "{namespace_tag}"}, **ADMIN),
    Op(f"DELETE {NAMESPACE}/tags/{{namespace_tag}}", label="delete_namespace_tag", **ADMIN),
    Op(f"POST {NAMESPACE}/resource_types", {"name": "{name}", "prefix": Maybe("hw_")}, makes="resource_type", **BY_NAME),
    Op(f"DELETE {NAMESPACE}/resource_types/{{resource_type}}", label="delete_resource_type", **ADMIN),
    *(Op(f"DELETE {NAMESPACE}/{part}", by="admin", weight=0.3) for part in ("properties", "objects", "tags")),
    *reads(
        f"{NAMESPACE}/tags",
        f"{NAMESPACE}/tags/{{namespace_tag}}",
        f"{NAMESPACE}/resource_types",
        "/metadefs/resource_types",
        **ADMIN,
    ),
]

FURTHER = [Op("GET /images", query={"visibility": "all", "limit": 100}, label="state_image")]
