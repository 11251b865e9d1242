//! The paths of the network service, each with its rule, what the rule looks at, and its handler.

use crate::input::refusal;
use crate::visibility::Visibility;
use crate::{
    about, default_rules, floating, forwarding, groups, network_deletion, networks, pools, ports, qos,
    quotas, rbac, routers, segment_ranges, subnets, tags, topology, trunks,
};
use cloud_route::route;
use cloud_state::rights::Target;
use cloud_state::service::May::{Everybody, Rule};
use cloud_state::service::{Absent, Entry};
use cloud_state::{Ctx, State};
use http_core::Route;
use serde_json::Value;

fn none(_: &Ctx<'_>, _: &State) -> Target {
    Target::default()
}

fn of(project: Option<&str>) -> Target {
    Target { project: project.map(str::to_owned), ..Target::default() }
}

/// The owner of the new resources. One that is for another project than the caller's decides.
fn new(ctx: &Ctx<'_>, _: &State) -> Target {
    let own = ctx.caller().project();
    let body: Value = serde_json::from_slice(&ctx.request.body).unwrap_or_default();
    let resources = body.as_object().into_iter().flat_map(|b| b.values());
    let resources = resources.flat_map(|v| v.as_array().map_or(std::slice::from_ref(v), Vec::as_slice));
    let mut owners = resources.flat_map(|t| [&t["project_id"], &t["tenant_id"]]).filter_map(Value::as_str);
    of(owners.find(|p| Some(*p) != own).or(own))
}

/// The owner of the resource that the path names. If the caller does not see it, the handler shall say that
/// it is not there: so the rule must not refuse first.
fn named(ctx: &Ctx<'_>, state: &State) -> Target {
    let all = &state.network;
    let visibility = Visibility::of(ctx);
    let id = ctx.param("id");
    let own = ctx.caller().project();
    let owner = None
        .or_else(|| all.networks.get(id).filter(|n| visibility.network(all, n)).map(|n| &n.project))
        .or_else(|| all.subnets.get(id).filter(|s| visibility.subnet(all, s)).map(|s| &s.project))
        .or_else(|| all.pools.get(id).filter(|p| visibility.pool(all, p)).map(|p| &p.project))
        .or_else(|| all.scopes.get(id).filter(|s| visibility.scope(all, s)).map(|s| &s.project))
        .or_else(|| all.groups.get(id).filter(|g| visibility.group(all, g)).map(|g| &g.project))
        .or_else(|| all.qos.get(id).filter(|q| visibility.qos(all, q)).map(|q| &q.project))
        .or_else(|| all.ports.get(id).filter(|p| visibility.port(all, p)).map(|p| &p.project));

    // (Policies of RBAC, routers, trunks and floating addresses are seen by their owners alone.)
    of(owner.map(String::as_str).or(own))
}

/// Whoever sees a port may delete it: its own project, and that of its network.
fn own(ctx: &Ctx<'_>, _: &State) -> Target {
    of(ctx.caller().project())
}

fn project(ctx: &Ctx<'_>, _: &State) -> Target {
    of(Some(ctx.param("project_id")))
}

fn project_or_own(ctx: &Ctx<'_>, _: &State) -> Target {
    of(topology::named_project(ctx))
}

/// The families of stock's paths that answer 501.
pub const ABSENT: &[Absent] = &[
    ("/v2.0/address-groups", "address groups"),
    ("/v2.0/agents/{id}", "changes of agents, or the scheduling of networks and routers"),
    ("/v2.0/bgp-peers", "BGP"),
    ("/v2.0/bgp-speakers", "BGP"),
    ("/v2.0/bgpvpn", "BGP VPNs"),
    ("/v2.0/flavors", "flavors of routers"),
    ("/v2.0/floatingip_pools", "the list of floating IP pools"),
    ("/v2.0/fwaas", "firewalls as a service"),
    ("/v2.0/local_ips", "local IPs"),
    ("/v2.0/log", "packet logging"),
    ("/v2.0/metering", "metering"),
    ("/v2.0/ndp_proxies", "NDP proxies"),
    ("/v2.0/ports/{id}/bindings", "explicit port bindings"),
    ("/v2.0/qos/alias_bandwidth_limit_rules", "aliases of QoS rules"),
    ("/v2.0/qos/alias_dscp_marking_rules", "aliases of QoS rules"),
    ("/v2.0/qos/alias_minimum_bandwidth_rules", "aliases of QoS rules"),
    ("/v2.0/qos/alias_minimum_packet_rate_rules", "aliases of QoS rules"),
    ("/v2.0/qos/policies/{id}/dscp_marking_rules", "QoS rules other than bandwidth limits"),
    ("/v2.0/qos/policies/{id}/minimum_bandwidth_rules", "QoS rules other than bandwidth limits"),
    ("/v2.0/qos/policies/{id}/minimum_packet_rate_rules", "QoS rules other than bandwidth limits"),
    ("/v2.0/qos/policies/{id}/packet_rate_limit_rules", "QoS rules other than bandwidth limits"),
    ("/v2.0/routers/{id}/conntrack_helpers", "conntrack helpers"),
    ("/v2.0/routers/{id}/l3-agents", "the scheduling of routers by hand"),
    ("/v2.0/segments", "segments"),
    ("/v2.0/service_profiles", "flavors of routers"),
    ("/v2.0/sfc", "service function chains"),
    ("/v2.0/subnetpools/{id}/add_prefixes", "atomic changes of prefixes"),
    ("/v2.0/subnetpools/{id}/remove_prefixes", "atomic changes of prefixes"),
    ("/v2.0/subnetpools/{id}/onboard_network_subnets", "the onboarding of subnets"),
    ("/v2.0/taas", "taps as a service"),
    ("/v2.0/vpn", "VPNs"),
];

/// The first route that fits is taken.
pub const ROUTES: &[Route<Entry>] = &[
    route!(Get, "/", Everybody, about::versions),
    route!(Get, "/v2.0", Rule("get_resources", none), about::resources),
    route!(Get, "/v2.0/extensions", Rule("get_extension", none), about::extensions),
    route!(Get, "/v2.0/extensions/{alias}", Rule("get_extension", none), about::extension),
    route!(Get, "/v2.0/agents", Rule("get_agents", none), about::agents),
    route!(Get, "/v2.0/agents/{id}", Rule("get_agents", none), about::agent),
    route!(Get, "/v2.0/availability_zones", Rule("get_availability_zone", none), about::zones),
    route!(Get, "/v2.0/service-providers", Rule("get_service_provider", none), about::providers),
    route!(
        Get,
        "/v2.0/network-ip-availabilities",
        Rule("get_network_ip_availabilities", none),
        networks::ip_uses
    ),
    route!(
        Get,
        "/v2.0/network-ip-availabilities/{id}",
        Rule("get_network_ip_availability", none),
        networks::ip_use_of,
    ),
    route!(Get, "/v2.0/networks", Rule("get_network", none), networks::list),
    route!(Post, "/v2.0/networks", Rule("create_network", new), networks::create),
    route!(Get, "/v2.0/networks/{id}", Rule("get_network", none), networks::show),
    route!(Put, "/v2.0/networks/{id}", Rule("update_network", named), networks::update),
    route!(Delete, "/v2.0/networks/{id}", Rule("delete_network", named), network_deletion::delete),
    route!(Get, "/v2.0/networks/{id}/dhcp-agents", Rule("get_agent", none), networks::dhcp_agents),
    route!(Get, "/v2.0/subnets", Rule("get_subnet", none), subnets::list),
    route!(Post, "/v2.0/subnets", Rule("create_subnet", new), subnets::create),
    route!(Get, "/v2.0/subnets/{id}", Rule("get_subnet", none), subnets::show),
    route!(Put, "/v2.0/subnets/{id}", Rule("update_subnet", named), subnets::update),
    route!(Delete, "/v2.0/subnets/{id}", Rule("delete_subnet", named), subnets::delete),
    route!(Get, "/v2.0/subnetpools", Rule("get_subnetpool", none), pools::list),
    route!(Post, "/v2.0/subnetpools", Rule("create_subnetpool", new), pools::create),
    route!(Get, "/v2.0/subnetpools/{id}", Rule("get_subnetpool", none), pools::show),
    route!(Put, "/v2.0/subnetpools/{id}", Rule("update_subnetpool", named), pools::update),
    route!(Delete, "/v2.0/subnetpools/{id}", Rule("delete_subnetpool", named), pools::delete),
    route!(Get, "/v2.0/address-scopes", Rule("get_address_scope", none), pools::scopes),
    route!(Post, "/v2.0/address-scopes", Rule("create_address_scope", new), pools::create_scope),
    route!(Get, "/v2.0/address-scopes/{id}", Rule("get_address_scope", none), pools::scope),
    route!(Put, "/v2.0/address-scopes/{id}", Rule("update_address_scope", named), pools::update_scope),
    route!(Delete, "/v2.0/address-scopes/{id}", Rule("delete_address_scope", named), pools::delete_scope),
    route!(Get, "/v2.0/ports", Rule("get_port", none), ports::list),
    route!(Post, "/v2.0/ports", Rule("create_port", new), ports::create),
    route!(Get, "/v2.0/ports/{id}", Rule("get_port", none), ports::show),
    route!(Put, "/v2.0/ports/{id}", Rule("update_port", named), ports::update),
    route!(Delete, "/v2.0/ports/{id}", Rule("delete_port", own), ports::delete),
    route!(Get, "/v2.0/ports/{id}/bindings/{host}", Rule("get_port_binding", none), ports::binding),
    route!(Get, "/v2.0/security-groups", Rule("get_security_group", none), groups::list),
    route!(Post, "/v2.0/security-groups", Rule("create_security_group", new), groups::create),
    route!(Get, "/v2.0/security-groups/{id}", Rule("get_security_group", none), groups::show),
    route!(Put, "/v2.0/security-groups/{id}", Rule("update_security_group", named), groups::update),
    route!(Delete, "/v2.0/security-groups/{id}", Rule("delete_security_group", named), groups::delete),
    route!(Get, "/v2.0/security-group-rules", Rule("get_security_group_rule", none), groups::list_rules),
    route!(Post, "/v2.0/security-group-rules", Rule("create_security_group_rule", new), groups::create_rule),
    route!(Get, "/v2.0/security-group-rules/{id}", Rule("get_security_group_rule", none), groups::show_rule),
    route!(
        Delete,
        "/v2.0/security-group-rules/{id}",
        Rule("delete_security_group_rule", named),
        groups::delete_rule,
    ),
    route!(Get, "/v2.0/routers", Rule("get_router", none), routers::list),
    route!(Post, "/v2.0/routers", Rule("create_router", new), routers::create),
    route!(Get, "/v2.0/routers/{id}", Rule("get_router", none), routers::show),
    route!(Put, "/v2.0/routers/{id}", Rule("update_router", named), routers::update),
    route!(Delete, "/v2.0/routers/{id}", Rule("delete_router", named), routers::delete),
    route!(Get, "/v2.0/routers/{id}/l3-agents", Rule("get_agent", none), about::agents_of_router),
    route!(
        Put,
        "/v2.0/routers/{id}/add_router_interface",
        Rule("add_router_interface", named),
        routers::add_interface,
    ),
    route!(
        Put,
        "/v2.0/routers/{id}/remove_router_interface",
        Rule("remove_router_interface", named),
        routers::remove_interface,
    ),
    route!(Put, "/v2.0/routers/{id}/add_extraroutes", Rule("add_extraroutes", named), routers::add_routes),
    route!(
        Put,
        "/v2.0/routers/{id}/remove_extraroutes",
        Rule("remove_extraroutes", named),
        routers::remove_routes,
    ),
    route!(Get, "/v2.0/floatingips", Rule("get_floatingip", none), floating::list),
    route!(Post, "/v2.0/floatingips", Rule("create_floatingip", new), floating::create),
    route!(Get, "/v2.0/floatingips/{id}", Rule("get_floatingip", none), floating::show),
    route!(Put, "/v2.0/floatingips/{id}", Rule("update_floatingip", named), floating::update),
    route!(Delete, "/v2.0/floatingips/{id}", Rule("delete_floatingip", named), floating::delete),
    route!(Get, "/v2.0/quotas", Rule("get_quotas", none), quotas::list),
    route!(Get, "/v2.0/quotas/{project_id}", Rule("get_quota", project), quotas::show),
    route!(Put, "/v2.0/quotas/{project_id}", Rule("update_quota", project), quotas::update),
    route!(Delete, "/v2.0/quotas/{project_id}", Rule("delete_quota", project), quotas::delete),
    route!(Get, "/v2.0/quotas/{project_id}/default", Rule("get_quota", project), quotas::defaults),
    route!(Get, "/v2.0/quotas/{project_id}/details", Rule("get_quota", project), quotas::details),
    route!(Get, "/v2.0/quotas/{project_id}/details.json", Rule("get_quota", project), quotas::details),
    route!(
        Get,
        "/v2.0/floatingips/{id}/port_forwardings",
        Rule("get_floatingip_port_forwarding", none),
        forwarding::list
    ),
    route!(
        Post,
        "/v2.0/floatingips/{id}/port_forwardings",
        Rule("create_floatingip_port_forwarding", named),
        forwarding::create
    ),
    route!(
        Get,
        "/v2.0/floatingips/{id}/port_forwardings/{forwarding_id}",
        Rule("get_floatingip_port_forwarding", none),
        forwarding::show
    ),
    route!(
        Put,
        "/v2.0/floatingips/{id}/port_forwardings/{forwarding_id}",
        Rule("update_floatingip_port_forwarding", named),
        forwarding::update
    ),
    route!(
        Delete,
        "/v2.0/floatingips/{id}/port_forwardings/{forwarding_id}",
        Rule("delete_floatingip_port_forwarding", named),
        forwarding::delete
    ),
    route!(Get, "/v2.0/rbac-policies", Rule("get_rbac_policy", none), rbac::list),
    route!(Post, "/v2.0/rbac-policies", Rule("create_rbac_policy", new), rbac::create),
    route!(Get, "/v2.0/rbac-policies/{id}", Rule("get_rbac_policy", none), rbac::show),
    route!(Put, "/v2.0/rbac-policies/{id}", Rule("update_rbac_policy", named), rbac::update),
    route!(Delete, "/v2.0/rbac-policies/{id}", Rule("delete_rbac_policy", named), rbac::delete),
    route!(Get, "/v2.0/qos/policies", Rule("get_policy", none), qos::list),
    route!(Post, "/v2.0/qos/policies", Rule("create_policy", none), qos::create),
    route!(Get, "/v2.0/qos/policies/{id}", Rule("get_policy", none), qos::show),
    route!(Put, "/v2.0/qos/policies/{id}", Rule("update_policy", none), qos::update),
    route!(Delete, "/v2.0/qos/policies/{id}", Rule("delete_policy", none), qos::delete),
    route!(
        Get,
        "/v2.0/qos/policies/{id}/bandwidth_limit_rules",
        Rule("get_policy_bandwidth_limit_rule", none),
        qos::list_rules
    ),
    route!(
        Post,
        "/v2.0/qos/policies/{id}/bandwidth_limit_rules",
        Rule("create_policy_bandwidth_limit_rule", none),
        qos::create_rule
    ),
    route!(
        Get,
        "/v2.0/qos/policies/{id}/bandwidth_limit_rules/{rule_id}",
        Rule("get_policy_bandwidth_limit_rule", none),
        qos::show_rule
    ),
    route!(
        Put,
        "/v2.0/qos/policies/{id}/bandwidth_limit_rules/{rule_id}",
        Rule("update_policy_bandwidth_limit_rule", none),
        qos::update_rule
    ),
    route!(
        Delete,
        "/v2.0/qos/policies/{id}/bandwidth_limit_rules/{rule_id}",
        Rule("delete_policy_bandwidth_limit_rule", none),
        qos::delete_rule
    ),
    route!(Get, "/v2.0/qos/rule-types", Rule("get_rule_type", none), qos::rule_types),
    route!(Get, "/v2.0/qos/rule-types/{name}", Rule("get_rule_type", none), qos::rule_type),
    route!(
        Get as Change,
        "/v2.0/auto-allocated-topology/{project_id}",
        Rule("get_auto_allocated_topology", project_or_own),
        topology::show
    ),
    route!(
        Delete,
        "/v2.0/auto-allocated-topology/{project_id}",
        Rule("delete_auto_allocated_topology", project_or_own),
        topology::delete
    ),
    route!(Get, "/v2.0/trunks", Rule("get_trunk", none), trunks::list),
    route!(Post, "/v2.0/trunks", Rule("create_trunk", new), trunks::create),
    route!(Get, "/v2.0/trunks/{id}", Rule("get_trunk", none), trunks::show),
    route!(Put, "/v2.0/trunks/{id}", Rule("update_trunk", named), trunks::update),
    route!(Delete, "/v2.0/trunks/{id}", Rule("delete_trunk", named), trunks::delete),
    route!(Get, "/v2.0/trunks/{id}/get_subports", Rule("get_subports", none), trunks::list_subports),
    route!(Put, "/v2.0/trunks/{id}/add_subports", Rule("add_subports", named), trunks::add_subports),
    route!(Put, "/v2.0/trunks/{id}/remove_subports", Rule("remove_subports", named), trunks::remove_subports),
    route!(
        Get,
        "/v2.0/network_segment_ranges",
        Rule("get_network_segment_range", none),
        segment_ranges::list
    ),
    route!(
        Post,
        "/v2.0/network_segment_ranges",
        Rule("create_network_segment_range", none),
        segment_ranges::create
    ),
    route!(
        Get,
        "/v2.0/network_segment_ranges/{id}",
        Rule("get_network_segment_range", none),
        segment_ranges::show
    ),
    route!(
        Put,
        "/v2.0/network_segment_ranges/{id}",
        Rule("update_network_segment_range", none),
        segment_ranges::update
    ),
    route!(
        Delete,
        "/v2.0/network_segment_ranges/{id}",
        Rule("delete_network_segment_range", none),
        segment_ranges::delete
    ),
    route!(
        Get,
        "/v2.0/default-security-group-rules",
        Rule("get_default_security_group_rule", none),
        default_rules::list
    ),
    route!(
        Post,
        "/v2.0/default-security-group-rules",
        Rule("create_default_security_group_rule", none),
        default_rules::create
    ),
    route!(
        Get,
        "/v2.0/default-security-group-rules/{id}",
        Rule("get_default_security_group_rule", none),
        default_rules::show
    ),
    route!(
        Delete,
        "/v2.0/default-security-group-rules/{id}",
        Rule("delete_default_security_group_rule", none),
        default_rules::delete
    ),
    route!(Get, "/v2.0/{kind}/{id}/tags", Rule("get_tags", named), tags::list),
    route!(Put, "/v2.0/{kind}/{id}/tags", Rule("update_tags", named), tags::replace),
    route!(Delete, "/v2.0/{kind}/{id}/tags", Rule("delete_tags", named), tags::clear),
    route!(Get, "/v2.0/{kind}/{id}/tags/{tag}", Rule("get_tags", named), tags::has),
    route!(Put, "/v2.0/{kind}/{id}/tags/{tag}", Rule("update_tags", named), tags::add),
    route!(Delete, "/v2.0/{kind}/{id}/tags/{tag}", Rule("delete_tags", named), tags::remove),
];
