//! The service about itself: versions, extensions, hosts.

use crate::input::fault;
use crate::lists::{self, Listing, Shown};
use crate::visibility::Visibility;
use crate::{policy as rule, routers, standard};
use cloud_api::network::{Resource, about as api};
use cloud_api::{Link, Relation, Success};
use cloud_state::network::Host;
use cloud_state::vault::mac;
use cloud_state::{Ctx, Halt, State, uuid_of};
use http_core::time;

fn links(ctx: &Ctx<'_>, path: &str) -> Vec<Link> {
    vec![Link { rel: Relation::Itself, href: format!("{}/v2.0/{path}", ctx.root) }]
}

/// `GET /`.
pub fn versions(ctx: &Ctx<'_>, _: &State) -> Result<Success<api::Versions>, Halt> {
    let only = api::Version { id: "v2.0".to_owned(), status: "CURRENT".to_owned(), links: links(ctx, "") };
    Ok(Success::new(api::Versions { versions: vec![only] }))
}

/// `GET /v2.0/`.
pub fn resources(ctx: &Ctx<'_>, _: &State) -> Result<Success<api::Collections>, Halt> {
    let one = |name: &str| {
        let collection = format!("{name}s");
        api::Collection { name: name.to_owned(), links: links(ctx, &collection), collection }
    };
    Ok(Success::new(api::Collections {
        resources: ["network", "subnet", "subnetpool", "port"].map(one).into(),
    }))
}

/// Alias, name and description of all that this service has beyond its core. A client that finds an alias
/// here counts on all of it.
const EXTENSIONS: &[(&str, &str, &str)] = &[
    ("address-scope", "Address scope", "Address scopes extension."),
    ("agent", "agent", "The agent management extension."),
    ("allowed-address-pairs", "Allowed Address Pairs", "Provides allowed address pairs"),
    (
        "auto-allocated-topology",
        "Auto Allocated Topology Services",
        "A project can ask for a network with a router.",
    ),
    ("binding", "Port Binding", "Expose port bindings of a virtual port to external application"),
    (
        "default-subnetpools",
        "Default Subnetpools",
        "Provides ability to mark and use a subnetpool as the default.",
    ),
    ("dns-integration", "DNS Integration", "A network's resolver answers the names of its ports."),
    ("empty-string-filtering", "Empty String Filtering Extension", "Filters may have an empty value."),
    (
        "expose-port-forwarding-in-fip",
        "Expose Port Forwarding in Floating IP",
        "A floating IP shows its forwarded ports.",
    ),
    (
        "ext-gw-mode",
        "Neutron L3 Configurable external gateway mode",
        "Extension of the router abstraction for specifying whether SNAT should occur on the external gateway",
    ),
    ("external-net", "Neutron external network", "Adds external network attribute to network resource."),
    ("extra_dhcp_opt", "Neutron Extra DHCP options", "A port can have DHCP options of its own."),
    ("extraroute", "Neutron Extra Route", "Extra routes configuration for L3 router"),
    (
        "extraroute-atomic",
        "Atomically add/remove extra routes",
        "Edit extra routes of a router on server side by atomically adding/removing extra routes",
    ),
    ("filter-validation", "Filter parameters validation", "Provides validation on filter parameters."),
    (
        "fip-port-details",
        "Floating IP Port Details Extension",
        "Add port_details attribute to Floating IP resource",
    ),
    (
        "floating-ip-port-forwarding",
        "Floating IP Port Forwarding",
        "Single ports of a floating IP lead to guests.",
    ),
    (
        "floating-ip-port-forwarding-description",
        "Floating IP Port Forwarding description",
        "A forwarding has a description.",
    ),
    (
        "ip-substring-filtering",
        "IP address substring filtering",
        "Provides IP address substring filtering when listing ports",
    ),
    ("net-mtu", "Network MTU", "Provides MTU attribute for a network resource."),
    (
        "net-mtu-writable",
        "Network MTU (writable)",
        "Provides a writable MTU attribute for a network resource.",
    ),
    (
        "network-ip-availability",
        "Network IP Availability",
        "Provides IP availability data for each network and subnet.",
    ),
    ("network-segment-range", "Neutron Network Segment Range", "Ranges of VLAN ids for projects' networks."),
    ("pagination", "Pagination support", "Extension that indicates that pagination is enabled."),
    ("port-security", "Port Security", "Provides port security"),
    ("project-id", "project_id field enabled", "Extension that indicates that project_id field is enabled."),
    ("provider", "Provider Network", "Expose mapping of virtual networks to physical networks"),
    ("qos", "Quality of Service", "Limits of bandwidth for ports and networks."),
    (
        "qos-bw-limit-direction",
        "Direction for QoS bandwidth limit rule",
        "A limit is for ingress or for egress.",
    ),
    ("qos-default", "QoS default policy", "A project's new networks get its default policy."),
    ("qos-port-network-policy", "QoS port network policy ID", "A port shows the policy of its network."),
    ("qos-rule-type-details", "Details of QoS rule types", "A rule type shows its parameters."),
    ("quota-check-limit", "Quota engine limit check", "A new limit can be checked against the usage."),
    (
        "quota_details",
        "Quota details management support",
        "Expose functions for quotas usage statistics per project",
    ),
    ("quotas", "Quota management support", "Expose functions for quotas management per project"),
    (
        "rbac-address-scope",
        "Add address_scope type to RBAC",
        "Address scopes can be shared with single projects.",
    ),
    ("rbac-policies", "RBAC Policies", "Resources can be shared with single projects."),
    ("rbac-security-groups", "Add security_group type to network RBAC", "Security groups can be shared."),
    ("rbac-subnetpool", "Add subnetpool type to RBAC", "Subnet pools can be shared with single projects."),
    ("revision-if-match", "If-Match constraints based on revision_number", "Changes can be conditional."),
    (
        "router",
        "Neutron L3 Router",
        "Router abstraction for basic L3 forwarding between L2 Neutron networks and access to external networks via a NAT gateway.",
    ),
    ("security-group", "security-group", "The security groups extension."),
    (
        "security-groups-default-rules",
        "Default rules for security groups",
        "The rules of new groups can be set.",
    ),
    (
        "security-groups-normalized-cidr",
        "Normalized CIDR field for security group rules",
        "Add new field with normalized remote_ip_prefix cidr in SG rule",
    ),
    (
        "security-groups-shared-filtering",
        "Security group filtering on the shared field",
        "A group shows if it is shared.",
    ),
    (
        "service-type",
        "Neutron Service Type Management",
        "API for retrieving service providers for Neutron advanced services",
    ),
    ("sorting", "Sorting support", "Extension that indicates that sorting is enabled."),
    (
        "standard-attr-description",
        "standard-attr-description",
        "Extension to add descriptions to standard attributes",
    ),
    (
        "standard-attr-revisions",
        "Resource revision numbers",
        "This extension will display the revision number of neutron resources.",
    ),
    (
        "standard-attr-tag",
        "Tag support for resources with standard attribute: network, subnet, port, router, floatingip, subnetpool, security_group",
        "Enables to set tag on resources with standard attribute.",
    ),
    (
        "standard-attr-timestamp",
        "Resource timestamps",
        "Adds created_at and updated_at fields to all Neutron resources that have Neutron standard attributes.",
    ),
    ("stateful-security-group", "Stateful security group", "A group can be stateless."),
    (
        "subnet-service-types",
        "Subnet service types",
        "Provides ability to set the subnet service_types field",
    ),
    ("subnet_allocation", "Subnet Allocation", "Enables allocation of subnets from a subnet pool"),
    ("trunk", "Trunk Extension", "A guest reaches more networks by VLAN tags."),
    ("trunk-details", "Trunk port details", "A parent port shows its trunk."),
];

fn shown_extension(&(alias, name, description): &(&str, &str, &str)) -> api::Extension {
    let [alias, name, description, updated] =
        [alias, name, description, "2026-12-22T10:00:00-00:00"].map(str::to_owned);
    api::Extension { name, alias, description, updated, links: Vec::new() }
}

/// `GET /v2.0/extensions`.
pub fn extensions(ctx: &Ctx<'_>, _: &State) -> Listing<api::Extension> {
    lists::lenient(ctx, EXTENSIONS.iter().map(shown_extension))
}

/// `GET /v2.0/extensions/{alias}`.
pub fn extension(ctx: &Ctx<'_>, _: &State) -> Shown<api::Extension> {
    let alias = ctx.param("alias");
    let found = EXTENSIONS
        .iter()
        .find(|(a, ..)| *a == alias)
        .ok_or_else(|| fault(404, "HTTPNotFound", format!("Extension with alias {alias} does not exist")))?;
    lists::show(ctx, shown_extension(found).json())
}

fn shown_agent(h: &Host) -> api::Agent {
    let since = format!("{:.19}", time::plain(standard::time(h.since)).replace('T', " "));
    api::Agent {
        id: uuid_of(&mac(b"network agent", &[h.name.as_bytes()])),
        agent_type: "Loligo agent".to_owned(),
        binary: "loligo-agent".to_owned(),
        topic: "N/A".to_owned(),
        host: h.name.clone(),
        admin_state_up: true,
        created_at: since.clone(),
        started_at: since,
        heartbeat_timestamp: (),
        description: (),
        resources_synced: (),
        availability_zone: (),
        alive: h.alive,
        configurations: api::AgentConfiguration {
            bridge_mappings: h.bridges.clone(),
            tunneling_ip: h.address,
        },
    }
}

/// Neutron refuses nobody a list: it leaves out what the caller may not see.
fn visible_agents<'s>(ctx: &Ctx<'_>, state: &'s State) -> impl Iterator<Item = api::Agent> + use<'s> {
    let is_strict = ctx.local.options.roles.is_strict(&state.identity);
    let rule = if is_strict { rule::GET_AGENT } else { rule::GET_AGENT_AS_BEFORE };

    let hosts = rule.allows(ctx).then(|| state.network.hosts.iter());
    hosts.into_iter().flatten().map(shown_agent)
}

/// `GET /v2.0/routers/{id}/l3-agents`: the host that runs a router, if any does.
pub fn agents_of_router(ctx: &Ctx<'_>, state: &State) -> Listing<api::Agent> {
    let router = routers::find(&state.network, &Visibility::of(ctx), ctx.param("id"))?;
    let host = state.network.hosts.get(&router.host);
    lists::of_items(ctx, &[], host.map(shown_agent).into_iter().map(Resource::json))
}

/// `GET /v2.0/agents`: the hosts that carry networks.
pub fn agents(ctx: &Ctx<'_>, state: &State) -> Listing<api::Agent> {
    lists::of_items(ctx, &[], visible_agents(ctx, state).map(Resource::json))
}

/// `GET /v2.0/agents/{id}`.
pub fn agent(ctx: &Ctx<'_>, state: &State) -> Shown<api::Agent> {
    let id = ctx.param("id");
    let found = visible_agents(ctx, state).find(|agent| agent.id == id);
    let found =
        found.ok_or_else(|| fault(404, "AgentNotFound", format!("Agent {id} could not be found.")))?;
    lists::show(ctx, found.json())
}

/// `GET /v2.0/availability_zones`.
pub fn zones(_: &Ctx<'_>, _: &State) -> Result<Success<api::Zones>, Halt> {
    Ok(Success::new(api::Zones { availability_zones: Vec::new() }))
}

/// `GET /v2.0/service-providers`: a router is on one host.
pub fn providers(ctx: &Ctx<'_>, _: &State) -> Listing<api::ServiceProvider> {
    let service_type = "L3_ROUTER_NAT".to_owned();
    let name = "single_node".to_owned();
    lists::lenient(ctx, [api::ServiceProvider { service_type, name, default: true }])
}
