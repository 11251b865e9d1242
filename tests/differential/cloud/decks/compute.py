"""Nova and Placement."""

from differential.cloud.templates import BOOL, METADATA, NAMED, TEXT, Maybe, Mix, Often, One, action, metadata, reads, resource
from differential.cloud.templates import Operation as Op

SERVER = "/servers/{server}"
ATTACHED = f"{SERVER}/os-volume_attachments"
FLAVOR = "/flavors/{flavor}"
AGGREGATE = "/os-aggregates/{aggregate}"
PROVIDER = "/resource_providers/{provider}"

ANY = One("2.1", "2.47", "2.79", "2.93", "2.93")
PUBLIC_KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8g"
NEW = {"name": "{name}", "flavorRef": "{flavor}", "networks": [{"uuid": "{network}"}]}
FROM_IMAGE = NEW | {"imageRef": "{image}"}
OPTIONS = {"metadata": Maybe(METADATA), "tags": Maybe(["{tag}"]), "description": Maybe(TEXT), "key_name": Maybe("{keypair}")}
ROOT = {"boot_index": 0, "destination_type": "volume", "delete_on_termination": Often(BOOL)}
NEXT = "attach attach_port os-stop rebuild resize shelve lock server_port"
LISTING = One(
    {"sort_key": "display_name", "sort_dir": One("asc", "desc"), "limit": 1, "marker": Maybe("{server}")},
    {
        "name": Maybe("^server", "{server.name}"),
        "status": Maybe("ACTIVE", "SHUTOFF"),
        "all_tenants": Maybe(1),
        "tags": Maybe("{tag}"),
    },
    {"flavor": Maybe("{flavor}"), "image": Maybe("{image}"), "locked": Maybe(BOOL), "project_id": Maybe("{theirs}")},
)


def boot(label: str, fields: dict, then: str, **options) -> Op:
    return Op(f"POST /servers {label}", {"server": fields}, makes="server", label=label, then=f"{then} show_server", **options)


def pair(do: str, undo: str, arguments=None, **options) -> list[Op]:
    """An action that leaves a server in another status, and the one that ends that."""
    return [
        action(SERVER, do, arguments, at_once=f"show_server meanwhile {undo}", **options),
        action(SERVER, undo, weight=0.2, then="show_server"),
    ]


USE = [
    *resource(
        "/servers",
        "server",
        "server",
        FROM_IMAGE | OPTIONS,
        {"name": Often("{name}"), "description": Maybe(TEXT), "accessIPv4": Maybe("192.0.2.1"), "hostname": Maybe("another")},
        LISTING,
        then=NEXT,
    ),
    boot("with_port", FROM_IMAGE | {"networks": [{"port": "{port}"}]}, "delete_port delete_server update_port", weight=0.6),
    boot("with_group", FROM_IMAGE | {"security_groups": [{"name": "{security_group}"}]}, "delete_security_group", weight=0.4),
    boot(
        "from_new_volume",
        NEW | {"block_device_mapping_v2": [ROOT | {"source_type": "image", "uuid": "{image}", "volume_size": 1}]},
        "rebuild delete_server shelve",
        at_once="image_of_volumes",
        weight=0.6,
    ),
    *reads("/servers/detail", query=LISTING),
    *reads(SERVER, version=ANY, label="show_server"),
    *reads(f"{SERVER}/ips", f"{SERVER}/ips/{{network.name}}", f"{SERVER}/os-security-groups", f"{SERVER}/topology"),
    *reads(f"{SERVER}/os-server-password", f"{SERVER}/os-instance-actions", f"{SERVER}/os-interface", ATTACHED, f"{SERVER}/tags"),
    Op(f"DELETE {SERVER}/os-server-password", weight=0.4),
    Op(f"GET {SERVER}/os-instance-actions newest", query={"limit": 1}, makes="server_action", weight=0.1),
    *reads(f"{SERVER}/os-instance-actions/{{server_action}}"),
    *reads(f"{SERVER}/migrations", "/os-migrations", by="admin"),
    *reads(f"{SERVER}/diagnostics", by="admin", label="about"),
    *metadata(SERVER, weight=0.4),
    Op(f"PUT {SERVER}/tags", {"tags": One([], ["red", "blue"])}, weight=0.4),
    Op(f"PUT {SERVER}/tags/{{tag}}", at_once="server_has_tag", then="untag_server list_server", weight=0.6),
    Op(f"GET {SERVER}/tags/{{tag}}", label="server_has_tag", weight=0.1),
    Op(f"DELETE {SERVER}/tags/{{tag}}", label="untag_server", weight=0.2),
    Op(f"DELETE {SERVER}/tags", weight=0.4),
    *pair("os-stop", "os-start"),
    *pair("pause", "unpause"),
    *pair("suspend", "resume"),
    *pair("lock", "unlock", One(None, {"locked_reason": "some text"})),
    *pair("rescue", "unrescue", {}),
    *pair("shelve", "unshelve"),
    action(SERVER, "resize", {"flavorRef": "{flavor}"}, at_once="show_server meanwhile end_resize"),
    action(SERVER, "confirmResize", label="end_resize", weight=0.2, then="show_server"),
    action(SERVER, "revertResize", label="end_resize", weight=0.2, then="show_server"),
    action(SERVER, "reboot", {"type": One("SOFT", "HARD")}),
    action(SERVER, "rebuild", {"imageRef": "{image}", "name": Maybe("{name}"), "metadata": Maybe(METADATA)}, then="show_server"),
    action(SERVER, "addSecurityGroup", {"name": "{security_group}"}, then="removeSecurityGroup delete_security_group"),
    action(SERVER, "removeSecurityGroup", {"name": One("default", "{security_group}")}, weight=0.5),
    action(SERVER, "os-resetState", {"state": One("error", "active")}, by="admin", at_once="meanwhile", then="reboot rebuild"),
    action(SERVER, "os-getConsoleOutput", {"length": Maybe(5)}, weight=0.4),
    *(action(SERVER, name, weight=0.2) for name in ("shelveOffload", "restore", "trigger_crash_dump")),
    action(SERVER, "forceDelete", label="delete_server", weight=0.2),
    action(SERVER, "changePassword", {"adminPass": "another"}, weight=0.2),
    action(SERVER, "evacuate", {}, by="admin", weight=0.2),
    Op(
        f"POST {SERVER}/remote-consoles",
        {"remote_console": One({"protocol": "vnc", "type": "novnc"}, {"protocol": "serial", "type": "serial"})},
        makes="console",
        then="console_token",
        weight=0.5,
    ),
    Op("GET /os-console-auth-tokens/{console}", label="console_token", by="admin", weight=0.2),
    Op(
        f"POST {ATTACHED}",
        {"volumeAttachment": {"volumeId": "{volume}", "delete_on_termination": Maybe(True), "tag": Maybe("{tag}")}},
        label="attach",
        at_once="attached",
        then="detach update_attached delete_server delete_volume snapshot os-extend offer shelve backup",
        weight=3,
    ),
    Op(f"GET {ATTACHED}/{{volume}}", label="attached", weight=0.1),
    Op(
        f"PUT {ATTACHED}/{{volume}}",
        {"volumeAttachment": {"volumeId": "{volume}", "delete_on_termination": BOOL}},
        label="update_attached",
        weight=0.3,
    ),
    Op(f"DELETE {ATTACHED}/{{volume}}", label="detach", then="show_volume", weight=0.3),
    Op(
        f"POST {SERVER}/os-interface",
        {"interfaceAttachment": One({"port_id": "{port}"}, {"net_id": "{network}"})},
        makes="port",
        label="attach_port",
        at_once="interface",
        then="detach_port detach_port delete_port delete_server",
    ),
    Op(f"GET {SERVER}/os-interface/{{port}}", label="interface", weight=0.1),
    Op(f"DELETE {SERVER}/os-interface/{{port}}", label="detach_port", then="show_port", weight=0.3),
    Op(
        "PUT /os-quota-sets/{mine}",
        {
            "quota_set": Mix(
                One({"instances": 1}, {"cores": 2}, {"ram": 256}, {"metadata_items": 1}, {"key_pairs": 0}), {"force": Often(True)}
            )
        },
        by="admin",
        label="tighten_servers",
        at_once="owner:more_servers owner:more_servers owner:server_usage loosen_servers",
        weight=0.6,
    ),
    Op("DELETE /os-quota-sets/{mine}", by="admin", label="loosen_servers", weight=0.3),
    *reads("/os-quota-sets/{mine}/detail", "/limits", label="server_usage"),
]

COPIES = [
    action(SERVER, "createImage", {"name": "{name}", "metadata": Maybe(METADATA)}, makes="image", then="show_image rebuild"),
    action(SERVER, "createBackup", {"name": "{name}", "backup_type": "daily", "rotation": 1}, makes="image", then="list_image"),
]

SPEC = f"{FLAVOR}/os-extra_specs/{{key}}"
OLD = "2.52"

SETUP = [
    *resource(
        "/flavors",
        "flavor",
        "flavor",
        {
            "name": "{name}",
            "vcpus": 1,
            "ram": One(128, 192),
            "disk": 1,
            "os-flavor-access:is_public": Often(False),
            "swap": Maybe(16),
            "description": Maybe(TEXT),
        },
        {"description": TEXT},
        One(
            {"is_public": One("None", False, True)},
            {"minRam": 192},
            {"sort_key": "name", "limit": 1, "marker": Maybe("{flavor}")},
        ),
        by="admin",
        then="addTenantAccess owner:show_flavor owner:list_flavor",
    ),
    *reads("/flavors/detail", version=ANY),
    action(
        FLAVOR,
        "addTenantAccess",
        {"tenant": "{mine}"},
        by="admin",
        then="server removeTenantAccess flavor_access owner:show_flavor",
    ),
    action(FLAVOR, "removeTenantAccess", {"tenant": "{mine}"}, by="admin", then="server show_server"),
    Op(f"GET {FLAVOR}/os-flavor-access", by="admin", label="flavor_access"),
    Op(
        f"POST {FLAVOR}/os-extra_specs",
        {"extra_specs": {"{key}": One("v1", 3)}},
        by="admin",
        then="flavor_spec put_flavor_spec drop_flavor_spec",
    ),
    *reads(f"{FLAVOR}/os-extra_specs"),
    Op(f"GET {SPEC}", label="flavor_spec", by="admin", weight=0.3),
    Op(f"PUT {SPEC}", {"{key}": "v2"}, by="admin", label="put_flavor_spec", weight=0.3),
    Op(f"DELETE {SPEC}", by="admin", label="drop_flavor_spec", weight=0.3),
    *resource(
        "/os-keypairs",
        "keypair",
        "keypair",
        {"name": "{name}", "public_key": PUBLIC_KEY},
        None,
        {"user_id": Maybe("{user}"), "limit": Maybe(1)},
        version=ANY,
        is_known_by_name=True,
    ),
    *resource(
        "/os-server-groups",
        "server_group",
        "server_group",
        {"name": "{name}", "policy": One("affinity", "anti-affinity", "soft-affinity")},
        None,
        {"all_projects": Maybe(True)},
        then="in_group",
    ),
    Op(
        "POST /servers in_group",
        {"server": FROM_IMAGE | {"networks": "none"}, "os:scheduler_hints": {"group": "{server_group}"}},
        makes="server",
        label="in_group",
        then="in_group show_server_group delete_server_group",
    ),
    *resource(
        "/os-aggregates",
        "aggregate",
        "aggregate",
        {"name": "{name}", "availability_zone": Maybe("east")},
        {"name": "{name}"},
        by="admin",
        then="add_host",
    ),
    action(AGGREGATE, "add_host", {"host": "{host}"}, by="admin", at_once="meanwhile_in_aggregate remove_host"),
    action(AGGREGATE, "remove_host", {"host": "{host}"}, by="admin", weight=0.3),
    action(AGGREGATE, "set_metadata", {"metadata": One(METADATA, {"k1": None})}, by="admin"),
    *reads(
        "/os-quota-sets/{mine}", "/os-quota-sets/{theirs}", "/os-quota-sets/{mine}/defaults", "/os-availability-zone", version=ANY
    ),
    *reads("/os-simple-tenant-usage/{mine}"),
    *reads("/os-quota-class-sets/default", "/os-simple-tenant-usage", by="admin"),
    Op("PUT /os-quota-class-sets/default", {"quota_class_set": {"instances": 20}}, by="admin", then="server_usage"),
    *reads("/^", "/^v2/", "/^v2.1/", "/extensions", "/extensions/os-keypairs", label="about"),
    *reads("/os-hypervisors", "/os-hypervisors/detail", "/os-hypervisors/{hypervisor}", by="admin"),
    *reads("/os-hypervisors/{hypervisor}/uptime", by="admin", version="2.87", label="about"),
    *reads("/os-services", query={"binary": "nova-compute"}, by="admin"),
    *reads("/os-availability-zone/detail", by="admin", label="about"),
    *reads(
        "/os-hypervisors/statistics",
        "/os-hypervisors/{host}/search",
        "/os-hypervisors/{host}/servers",
        by="admin",
        version=OLD,
        label="about",
    ),
    Op(
        "PUT /os-services/{compute_service}",
        {"status": "disabled", "disabled_reason": Maybe("some text")},
        by="admin",
        at_once="enable_host",
    ),
    Op("PUT /os-services/{compute_service} enable", {"status": "enabled"}, by="admin", label="enable_host", weight=0.1),
    Op("POST /os-server-external-events", {"events": [{"name": "network-changed", "server_uuid": "{server}"}]}, by="admin"),
]

PLACEMENT = [
    *reads(
        "/resource_providers", PROVIDER, f"{PROVIDER}/aggregates", f"{PROVIDER}/usages", f"{PROVIDER}/allocations", by="admin"
    ),
    *reads("/allocations/{server}", "/resource_classes/VCPU", "/traits/COMPUTE_NODE", by="admin"),
    *reads("/usages", query={"project_id": "{mine}"}, by="admin"),
    *reads(
        "/",
        "/traits",
        "/resource_classes",
        f"{PROVIDER}/traits",
        f"{PROVIDER}/inventories",
        f"{PROVIDER}/inventories/VCPU",
        by="admin",
        label="about",
    ),
    *reads("/allocation_candidates", query={"resources": "VCPU:1"}, by="admin", label="about"),
]

PROXY = {"version": "2.35"}

PROXIES = [
    *reads(
        "/images",
        "/images/detail",
        "/images/{image}",
        "/os-floating-ip-pools",
        "/os-volumes/detail",
        "/os-snapshots/detail",
        **PROXY,
    ),
    *reads("/os-networks", "/os-networks/{network}", "/os-tenant-networks", "/os-tenant-networks/{network}", **PROXY),
    Op("DELETE /images/{image}", label="delete_image", weight=0.5, **PROXY),
    *metadata("/images/{image}", **PROXY),
    *resource(
        "/os-security-groups",
        "security_group",
        "security_group",
        NAMED | {"description": "some text"},
        NAMED | {"description": "new"},
        **PROXY,
    ),
    Op(
        "POST /os-security-group-rules",
        {
            "security_group_rule": {
                "parent_group_id": "{security_group}",
                "ip_protocol": "tcp",
                "from_port": 22,
                "to_port": 22,
                "cidr": Often("192.0.2.0/24"),
            }
        },
        makes="security_group_rule",
        **PROXY,
    ),
    Op("DELETE /os-security-group-rules/{security_group_rule}", label="delete_security_group_rule", **PROXY),
    *resource("/os-floating-ips", "floatingip", "", {"pool": "public"}, None, **PROXY),
    *resource(
        "/os-volumes", "volume", "volume", {"size": 1, "display_name": "{name}", "metadata": Maybe(METADATA)}, None, **PROXY
    ),
    *resource("/os-snapshots", "snapshot", "snapshot", {"volume_id": "{volume}", "display_name": "{name}"}, None, **PROXY),
    Op("POST /os-volumes_boot", {"server": FROM_IMAGE}, makes="server", weight=0.3, **PROXY),
]

FURTHER = [
    action(SERVER, "createImage", {"name": "{name}"}, label="image_of_volumes", makes="image", then="show_image server"),
    Op("GET /servers/detail", query={"all_tenants": 1}, label="state_server"),
    Op("GET /flavors/detail", query={"is_public": "None"}, label="state_flavor"),
]
