"""Neutron."""

from differential.cloud.templates import BOOL, NAMED, RENAMED, TEXT, Maybe, Mix, Often, One, reads, resource
from differential.cloud.templates import Operation as Op

ROUTER = "/routers/{router}"
TRUNK = "/trunks/{trunk}"

ADDRESS = One("{net}.15.200", "{net}.15.201")
ROUTE = {"destination": "192.0.2.0/24", "nexthop": "{net}.15.210"}
GROUPS = One([], ["{security_group}"])
SUBNET_OPTIONS = {
    "dns_nameservers": Maybe(["192.0.2.53"], []),
    "host_routes": Maybe([ROUTE]),
    "enable_dhcp": Maybe(BOOL),
    "allocation_pools": Maybe([{"start": "{net}.0.10", "end": "{net}.9.250"}]),
    "gateway_ip": Maybe(None, "{net}.15.254"),
}
PORT_CHANGE = One(
    RENAMED,
    {"security_groups": GROUPS},
    {"security_groups": [], "port_security_enabled": BOOL},
    {"port_security_enabled": False},
    {"admin_state_up": BOOL},
    {"fixed_ips": One([], [{"subnet_id": "{subnet}", "ip_address": ADDRESS}])},
    {"allowed_address_pairs": One([], [{"ip_address": "192.0.2.7"}])},
    {"device_id": One("", "a device"), "device_owner": Maybe("", "network:dhcp", "something")},
    {"extra_dhcp_opts": [{"opt_name": "bootfile-name", "opt_value": "boot"}]},
)
GATEWAY = {"network_id": "{public}", "enable_snat": Maybe(BOOL)}
IN_USE = "other:update_port other:update_port other:delete_port floatingip delete_subnet delete_network delete_rbac_policy"


def listing(kind: str, **filters) -> One:
    page = {
        "sort_key": "name",
        "sort_dir": One("asc", "desc"),
        "limit": One(1, 2),
        "marker": Maybe(f"{{{kind}}}"),
        "page_reverse": Maybe(True),
    }
    found = {
        "name": Maybe(f"{{{kind}.name}}"),
        "project_id": Maybe("{mine}", "{theirs}"),
        "fields": Maybe(["id", "name"]),
        **filters,
    }
    return One(page, found, found, {One("tags", "not-tags", "tags-any"): "{tag}"})


def share(kind: str, object_type: str, then: str, **options) -> Op:
    policy = {"object_type": object_type, "object_id": f"{{{kind}}}", "action": "access_as_shared"}
    target = One(*["{theirs}"] * 5, "*")
    body = {"rbac_policy": policy | {"target_tenant": target}}
    return Op(f"POST /rbac-policies {object_type}", body, makes="rbac_policy", label=f"share_{kind}", then=then, **options)


def tags(collection: str, kind: str) -> list[Op]:
    path = f"/{collection}/{{{kind}}}/tags"
    return [
        Op(f"PUT {path}", {"tags": One([], ["red", "blue"])}, weight=0.3),
        Op(f"PUT {path}/{{tag}}", then=f"has_tag_{kind} untag_{kind} list_{kind}", label=f"tag_{kind}", weight=0.5),
        Op(f"GET {path}/{{tag}}", label=f"has_tag_{kind}", weight=0.1),
        Op(f"DELETE {path}/{{tag}}", label=f"untag_{kind}", weight=0.1),
        Op(f"GET {path}", weight=0.3),
        Op(f"DELETE {path}", weight=0.3),
    ]


USE = [
    *resource(
        "/networks",
        "network",
        "network",
        Mix(NAMED, {"port_security_enabled": Maybe(BOOL), "mtu": Maybe(1400)}),
        One(
            RENAMED,
            {"shared": BOOL},
            {"admin_state_up": BOOL},
            {"port_security_enabled": BOOL},
            {"mtu": 1300},
            {"router:external": BOOL},
        ),
        listing("network", shared=Maybe(BOOL)),
        at_once="subnet",
        then="share_network port",
    ),
    *resource(
        "/subnets",
        "subnet",
        "subnet",
        Mix(NAMED, {"network_id": "{network}", "ip_version": 4, "cidr": "{net}.0.0/20"}, SUBNET_OPTIONS),
        Mix({"name": Often("{name}")}, SUBNET_OPTIONS),
        listing("subnet", network_id=Maybe("{network}")),
        then="port add_interface",
    ),
    *resource(
        "/ports",
        "port",
        "port",
        Mix(NAMED, {"network_id": "{network}", "security_groups": Maybe(GROUPS)}),
        PORT_CHANGE,
        listing("port", network_id=Maybe("{network}")),
        then=f"{IN_USE} other:tag_port update_port",
        weight=2,
    ),
    Op(
        "POST /ports chosen",
        {
            "port": Mix(
                {"name": "{name}", "network_id": "{network}"},
                One(
                    {"fixed_ips": [{"subnet_id": "{subnet}", "ip_address": Often(ADDRESS)}]},
                    PORT_CHANGE,
                    {"mac_address": "02:00:00:00:00:01"},
                ),
            )
        },
        makes="port",
        then=f"{IN_USE} update_subnet",
    ),
    share(
        "network",
        "network",
        "other:port other:port other:add_interface other:update_subnet other:list_subnet",
        at_once="other:port",
        weight=4,
    ),
    share(
        "security_group",
        "security_group",
        "other:update_port other:security_group_rule other:update_security_group delete_rbac_policy",
    ),
    Op("PUT /rbac-policies/{rbac_policy}", {"rbac_policy": {"target_tenant": One("{mine}", "{theirs}")}}),
    Op("DELETE /rbac-policies/{rbac_policy}", label="delete_rbac_policy", then="other:port other:show_network", weight=0.5),
    *reads("/rbac-policies", "/rbac-policies/{rbac_policy}"),
    *resource(
        "/security-groups",
        "security_group",
        "security_group",
        Mix(NAMED, {"stateful": Maybe(BOOL)}),
        One(RENAMED, {"stateful": BOOL}),
        listing("security_group"),
        then="security_group_rule port share_security_group",
    ),
    *resource(
        "/security-group-rules",
        "security_group_rule",
        "security_group_rule",
        Mix(
            {"security_group_id": "{security_group}", "direction": One("ingress", "egress"), "description": Maybe(TEXT)},
            One(
                {},
                {"protocol": "icmp"},
                {"protocol": One("tcp", "udp", "6"), "port_range_min": 22, "port_range_max": One(22, 80, 21)},
            ),
            One(
                {},
                {"remote_ip_prefix": One("192.0.2.0/24", "0.0.0.0/0", "192.0.2.9/24")},
                {"remote_group_id": "{security_group:2}"},
            ),
        ),
        None,
        {"security_group_id": "{security_group}"},
        then="security_group_rule delete_security_group",
    ),
    *resource(
        "/routers",
        "router",
        "router",
        Mix(NAMED, {"external_gateway_info": Often({"network_id": "{public}"})}),
        One(RENAMED, {"external_gateway_info": One(None, GATEWAY)}, {"routes": One([], [ROUTE])}, {"admin_state_up": BOOL}),
        listing("router"),
        at_once="add_interface",
    ),
    Op(
        f"PUT {ROUTER}/add_router_interface",
        One({"subnet_id": "{subnet}"}, {"subnet_id": "{subnet}"}, {"subnet_id": "{subnet}"}, {"port_id": "{port}"}),
        label="add_interface",
        then="bind_floatingip bind_floatingip add_routes delete_router delete_subnet update_subnet remove_interface",
    ),
    Op(
        f"PUT {ROUTER}/remove_router_interface",
        One({"subnet_id": "{subnet}"}, {"subnet_id": "{subnet}"}, {"port_id": "{port}"}),
        label="remove_interface",
    ),
    Op(
        f"PUT {ROUTER}/add_extraroutes",
        {"router": {"routes": [ROUTE]}},
        label="add_routes",
        then="remove_interface remove_routes",
    ),
    Op(f"PUT {ROUTER}/remove_extraroutes", {"router": {"routes": [ROUTE]}}, label="remove_routes"),
    *resource(
        "/floatingips",
        "floatingip",
        "floatingip",
        {"floating_network_id": "{public}", "port_id": Maybe("{port}"), "description": Maybe(TEXT)},
        {"port_id": None, "description": Maybe(TEXT)},
        {"port_id": Maybe("{port}")},
        then="bind_floatingip",
    ),
    Op(
        "PUT /floatingips/{floatingip} bind",
        {"floatingip": {"port_id": "{port}"}},
        label="bind_floatingip",
        then="remove_interface update_router delete_port update_port show_floatingip",
    ),
    *tags("ports", "port"),
    Op(
        "PUT /quotas/{mine}",
        {"quota": {One("network", "port", "router", "security_group", "security_group_rule", "floatingip"): One(0, 2, 5)}},
        by="admin",
        label="tighten_networks",
        at_once="owner:more_networks owner:more_networks owner:network_usage loosen_networks",
        weight=0.7,
    ),
    Op("DELETE /quotas/{mine}", by="admin", label="loosen_networks", weight=0.3),
    Op("GET /quotas/{mine}/details", label="network_usage"),
]

SUBPORT = {"port_id": "{subport}", "segmentation_type": "vlan", "segmentation_id": One(100, 101)}
LIMIT = {"max_kbps": One(1000, 2000), "max_burst_kbps": Maybe(800), "direction": Maybe("ingress", "egress")}

SETUP = [
    *resource(
        "/address-scopes",
        "address_scope",
        "address_scope",
        {"name": "{name}", "ip_version": 4},
        One({"name": "{name}"}, {"shared": BOOL}),
        listing("address_scope"),
        then="subnetpool share_address_scope",
    ),
    *resource(
        "/subnetpools",
        "subnetpool",
        "subnetpool",
        Mix(
            NAMED,
            {
                "prefixes": ["{net}.0.0/16"],
                "default_prefixlen": 20,
                "address_scope_id": Maybe("{address_scope}"),
                "default_quota": Maybe(4096),
            },
        ),
        One(
            RENAMED,
            {"prefixes": ["{net}.0.0/16", "172.16.0.0/16"]},
            {"prefixes": ["172.16.0.0/16"]},
            {"address_scope_id": One(None, "{address_scope}")},
            {"max_prefixlen": 24},
        ),
        listing("subnetpool"),
        then="pooled_subnet share_subnetpool delete_address_scope",
    ),
    Op("POST /networks bare", {"network": NAMED}, makes="bare_network", weight=0.2),
    Op(
        "POST /subnets pooled",
        {
            "subnet": {
                "name": "{name}",
                "network_id": "{bare_network}",
                "subnetpool_id": "{subnetpool}",
                "ip_version": 4,
                "prefixlen": Maybe(24),
            }
        },
        makes="pooled_subnet",
        then="delete_subnetpool update_subnetpool pooled_subnet",
    ),
    Op(
        "POST /subnets six",
        {
            "subnet": Mix(
                {"name": "{name}", "network_id": "{network}", "ip_version": 6, "cidr": "fd00:1::/64"},
                One({}, {"ipv6_address_mode": "slaac", "ipv6_ra_mode": "slaac"}),
            )
        },
        makes="subnet_six",
        then="port",
    ),
    share("address_scope", "address_scope", "other:subnetpool other:update_address_scope delete_rbac_policy"),
    share("subnetpool", "subnetpool", "other:pooled_subnet other:update_subnetpool delete_rbac_policy"),
    *resource(
        "/qos/policies",
        "qos_policy",
        "policy",
        Mix(NAMED, {"shared": Often(True), "project_id": Maybe("{mine}")}),
        One(RENAMED, {"shared": BOOL}, {"is_default": BOOL}),
        by="admin",
        then="limit_port qos_rule owner:list_qos_policy",
    ),
    *resource("/qos/policies/{qos_policy}/bandwidth_limit_rules", "qos_rule", "bandwidth_limit_rule", LIMIT, LIMIT, by="admin"),
    Op(
        "PUT /ports/{port} qos",
        {"port": {"qos_policy_id": "{qos_policy}"}},
        label="limit_port",
        then="delete_qos_policy update_qos_policy",
    ),
    Op(
        "PUT /networks/{network} qos",
        {"network": {"qos_policy_id": "{qos_policy}"}},
        then="delete_qos_policy update_qos_policy port",
    ),
    *resource(
        "/trunks",
        "trunk",
        "trunk",
        Mix(NAMED, {"port_id": "{port}"}),
        One(RENAMED, {"admin_state_up": BOOL}),
        then="add_subports add_subports delete_port",
    ),
    Op("POST /ports subport", {"port": {"name": "{name}", "network_id": "{network}"}}, makes="subport", weight=0.1),
    Op(f"PUT {TRUNK}/add_subports", {"sub_ports": [SUBPORT]}, label="add_subports", then="remove_subports delete_port"),
    Op(f"PUT {TRUNK}/remove_subports", {"sub_ports": [{"port_id": "{subport}"}]}, label="remove_subports"),
    *reads(f"{TRUNK}/get_subports"),
    Op(
        "POST /routers for_forwarding",
        {"router": {"name": "{name}", "external_gateway_info": {"network_id": "{public}"}}},
        makes="router",
        at_once="add_interface port_forwarding",
        weight=3,
    ),
    *resource(
        "/floatingips/{floatingip}/port_forwardings",
        "port_forwarding",
        "port_forwarding",
        {
            "protocol": One("tcp", "udp"),
            "external_port": One(80, 81),
            "internal_port": 8080,
            "internal_port_id": "{forwarded_port}",
            "internal_ip_address": "{net}.15.202",
        },
        One({"external_port": 82}, {"description": TEXT}),
        then="update_port_forwarding show_port_forwarding delete_port_forwarding bind_floatingip remove_interface",
    ),
    Op(
        "POST /ports forwarded",
        {
            "port": {
                "name": "{name}",
                "fixed_ips": [{"subnet_id": "{subnet}", "ip_address": "{net}.15.202"}],
                "network_id": "{network}",
            }
        },
        makes="forwarded_port",
        weight=0.1,
    ),
    *resource(
        "/network_segment_ranges",
        "segment_range",
        "network_segment_range",
        {
            "name": "{name}",
            "network_type": "vlan",
            "physical_network": "physnet",
            "minimum": 100,
            "maximum": 110,
            "shared": False,
            "project_id": "{guest_project}",
        },
        {"maximum": 120},
        {"network_type": "vlan"},
        by="admin",
    ),
    *tags("networks", "network"),
    *reads("/quotas/{mine}", "/quotas/{theirs}", "/quotas/{mine}/default", "/quotas/{mine}/details.json"),
    *reads("/quotas", "/network-ip-availabilities", "/network-ip-availabilities/{network}", by="admin"),
    *reads(
        "/^",
        "/",
        "/extensions",
        "/extensions/router",
        "/availability_zones",
        "/service-providers",
        "/qos/rule-types",
        label="about",
    ),
    *reads(
        "/agents",
        "/qos/rule-types/bandwidth_limit",
        "/networks/{network}/dhcp-agents",
        f"{ROUTER}/l3-agents",
        by="admin",
        label="about",
    ),
    Op(
        "POST /subnetpools default",
        {
            "subnetpool": {
                "name": "{name}",
                "prefixes": ["172.20.0.0/16"],
                "default_prefixlen": 24,
                "shared": True,
                "is_default": True,
            }
        },
        by="admin",
        at_once="owner:allocate_topology",
    ),
    Op("GET /auto-allocated-topology/{mine}", label="allocate_topology", then="drop_topology", weight=0.3),
    Op("DELETE /auto-allocated-topology/{mine}", label="drop_topology", weight=0.3),
]

FURTHER = [
    Op(
        "GET /ports of_server",
        query={"device_id": "{server}"},
        makes="port",
        label="server_port",
        then="update_port delete_port binding",
    ),
    Op("GET /ports/{port}/bindings/{host}", by="admin", label="binding"),
    *(Op(f"GET /{kind}s", label=f"state_{kind}") for kind in ("network", "subnet", "router", "floatingip", "trunk")),
    Op("GET /ports", label="state_network"),
    Op("GET /security-groups", query={"project_id": "{first}"}, label="state_security_group"),
]
