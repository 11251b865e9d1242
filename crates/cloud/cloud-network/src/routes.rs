//! The paths of the network service, each with its rule, what the rule looks at, and its handler.

use crate::input::refusal;
use crate::{
    about, default_rules, floating, forwarding, groups, network_deletion, networks, policy as rule, pools,
    ports, qos, quotas, rbac, routers, segment_ranges, subnets, tags, topology, trunks,
};
use cloud_route::route;
use cloud_state::rights::Target;
use cloud_state::service::May::{Everybody, Rule};
use cloud_state::service::{Absent, Entry};
use cloud_state::{Ctx, State};
use http_core::Route;
use serde_json::Value;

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

/// The caller's project. The handler checks the rule again, on the resource that it finds.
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
    route!(Get, "/v2.0", rule::GET_RESOURCES, about::resources),
    route!(Get, "/v2.0/extensions", rule::GET_EXTENSION, about::extensions),
    route!(Get, "/v2.0/extensions/{alias}", rule::GET_EXTENSION, about::extension),
    route!(Get, "/v2.0/agents", rule::GET_AGENTS, about::agents),
    route!(Get, "/v2.0/agents/{id}", rule::GET_AGENTS, about::agent),
    route!(Get, "/v2.0/availability_zones", rule::GET_AVAILABILITY_ZONE, about::zones),
    route!(Get, "/v2.0/service-providers", rule::GET_SERVICE_PROVIDER, about::providers),
    route!(Get, "/v2.0/network-ip-availabilities", rule::GET_NETWORK_IP_AVAILABILITIES, networks::ip_uses),
    route!(
        Get,
        "/v2.0/network-ip-availabilities/{id}",
        rule::GET_NETWORK_IP_AVAILABILITY,
        networks::ip_use_of,
    ),
    route!(Get, "/v2.0/networks", rule::GET_NETWORK, networks::list),
    route!(Post, "/v2.0/networks", Rule(rule::CREATE_NETWORK, new), networks::create),
    route!(Get, "/v2.0/networks/{id}", rule::GET_NETWORK, networks::show),
    route!(Put, "/v2.0/networks/{id}", Rule(rule::UPDATE_NETWORK, own), networks::update),
    route!(Delete, "/v2.0/networks/{id}", Rule(rule::DELETE_NETWORK, own), network_deletion::delete),
    route!(Get, "/v2.0/networks/{id}/dhcp-agents", rule::GET_AGENT, networks::dhcp_agents),
    route!(Get, "/v2.0/subnets", rule::GET_SUBNET, subnets::list),
    route!(Post, "/v2.0/subnets", Rule(rule::CREATE_SUBNET, new), subnets::create),
    route!(Get, "/v2.0/subnets/{id}", rule::GET_SUBNET, subnets::show),
    route!(Put, "/v2.0/subnets/{id}", Rule(rule::UPDATE_SUBNET, own), subnets::update),
    route!(Delete, "/v2.0/subnets/{id}", Rule(rule::DELETE_SUBNET, own), subnets::delete),
    route!(Get, "/v2.0/subnetpools", rule::GET_SUBNETPOOL, pools::list),
    route!(Post, "/v2.0/subnetpools", Rule(rule::CREATE_SUBNETPOOL, new), pools::create),
    route!(Get, "/v2.0/subnetpools/{id}", rule::GET_SUBNETPOOL, pools::show),
    route!(Put, "/v2.0/subnetpools/{id}", Rule(rule::UPDATE_SUBNETPOOL, own), pools::update),
    route!(Delete, "/v2.0/subnetpools/{id}", Rule(rule::DELETE_SUBNETPOOL, own), pools::delete),
    route!(Get, "/v2.0/address-scopes", rule::GET_ADDRESS_SCOPE, pools::scopes),
    route!(Post, "/v2.0/address-scopes", Rule(rule::CREATE_ADDRESS_SCOPE, new), pools::create_scope),
    route!(Get, "/v2.0/address-scopes/{id}", rule::GET_ADDRESS_SCOPE, pools::scope),
    route!(Put, "/v2.0/address-scopes/{id}", Rule(rule::UPDATE_ADDRESS_SCOPE, own), pools::update_scope),
    route!(Delete, "/v2.0/address-scopes/{id}", Rule(rule::DELETE_ADDRESS_SCOPE, own), pools::delete_scope),
    route!(Get, "/v2.0/ports", rule::GET_PORT, ports::list),
    route!(Post, "/v2.0/ports", Rule(rule::CREATE_PORT, new), ports::create),
    route!(Get, "/v2.0/ports/{id}", rule::GET_PORT, ports::show),
    route!(Put, "/v2.0/ports/{id}", Rule(rule::UPDATE_PORT, own), ports::update),
    route!(Delete, "/v2.0/ports/{id}", Rule(rule::DELETE_PORT, own), ports::delete),
    route!(Get, "/v2.0/ports/{id}/bindings/{host}", rule::GET_PORT_BINDING, ports::binding),
    route!(Get, "/v2.0/security-groups", rule::GET_SECURITY_GROUP, groups::list),
    route!(Post, "/v2.0/security-groups", Rule(rule::CREATE_SECURITY_GROUP, new), groups::create),
    route!(Get, "/v2.0/security-groups/{id}", rule::GET_SECURITY_GROUP, groups::show),
    route!(Put, "/v2.0/security-groups/{id}", Rule(rule::UPDATE_SECURITY_GROUP, own), groups::update),
    route!(Delete, "/v2.0/security-groups/{id}", Rule(rule::DELETE_SECURITY_GROUP, own), groups::delete),
    route!(Get, "/v2.0/security-group-rules", rule::GET_SECURITY_GROUP_RULE, groups::list_rules),
    route!(
        Post,
        "/v2.0/security-group-rules",
        Rule(rule::CREATE_SECURITY_GROUP_RULE, new),
        groups::create_rule
    ),
    route!(Get, "/v2.0/security-group-rules/{id}", rule::GET_SECURITY_GROUP_RULE, groups::show_rule),
    route!(
        Delete,
        "/v2.0/security-group-rules/{id}",
        Rule(rule::DELETE_SECURITY_GROUP_RULE, own),
        groups::delete_rule,
    ),
    route!(Get, "/v2.0/routers", rule::GET_ROUTER, routers::list),
    route!(Post, "/v2.0/routers", Rule(rule::CREATE_ROUTER, new), routers::create),
    route!(Get, "/v2.0/routers/{id}", rule::GET_ROUTER, routers::show),
    route!(Put, "/v2.0/routers/{id}", Rule(rule::UPDATE_ROUTER, own), routers::update),
    route!(Delete, "/v2.0/routers/{id}", Rule(rule::DELETE_ROUTER, own), routers::delete),
    route!(Get, "/v2.0/routers/{id}/l3-agents", rule::GET_AGENT, about::agents_of_router),
    route!(
        Put,
        "/v2.0/routers/{id}/add_router_interface",
        Rule(rule::ADD_ROUTER_INTERFACE, own),
        routers::add_interface,
    ),
    route!(
        Put,
        "/v2.0/routers/{id}/remove_router_interface",
        Rule(rule::REMOVE_ROUTER_INTERFACE, own),
        routers::remove_interface,
    ),
    route!(Put, "/v2.0/routers/{id}/add_extraroutes", Rule(rule::ADD_EXTRAROUTES, own), routers::add_routes),
    route!(
        Put,
        "/v2.0/routers/{id}/remove_extraroutes",
        Rule(rule::REMOVE_EXTRAROUTES, own),
        routers::remove_routes,
    ),
    route!(Get, "/v2.0/floatingips", rule::GET_FLOATINGIP, floating::list),
    route!(Post, "/v2.0/floatingips", Rule(rule::CREATE_FLOATINGIP, new), floating::create),
    route!(Get, "/v2.0/floatingips/{id}", rule::GET_FLOATINGIP, floating::show),
    route!(Put, "/v2.0/floatingips/{id}", Rule(rule::UPDATE_FLOATINGIP, own), floating::update),
    route!(Delete, "/v2.0/floatingips/{id}", Rule(rule::DELETE_FLOATINGIP, own), floating::delete),
    route!(Get, "/v2.0/quotas", rule::GET_QUOTAS, quotas::list),
    route!(Get, "/v2.0/quotas/{project_id}", Rule(rule::GET_QUOTA, project), quotas::show),
    route!(Put, "/v2.0/quotas/{project_id}", Rule(rule::UPDATE_QUOTA, project), quotas::update),
    route!(Delete, "/v2.0/quotas/{project_id}", Rule(rule::DELETE_QUOTA, project), quotas::delete),
    route!(Get, "/v2.0/quotas/{project_id}/default", Rule(rule::GET_QUOTA, project), quotas::defaults),
    route!(Get, "/v2.0/quotas/{project_id}/details", Rule(rule::GET_QUOTA, project), quotas::details),
    route!(Get, "/v2.0/quotas/{project_id}/details.json", Rule(rule::GET_QUOTA, project), quotas::details),
    route!(
        Get,
        "/v2.0/floatingips/{id}/port_forwardings",
        rule::GET_FLOATINGIP_PORT_FORWARDING,
        forwarding::list
    ),
    route!(
        Post,
        "/v2.0/floatingips/{id}/port_forwardings",
        Rule(rule::CREATE_FLOATINGIP_PORT_FORWARDING, own),
        forwarding::create
    ),
    route!(
        Get,
        "/v2.0/floatingips/{id}/port_forwardings/{forwarding_id}",
        rule::GET_FLOATINGIP_PORT_FORWARDING,
        forwarding::show
    ),
    route!(
        Put,
        "/v2.0/floatingips/{id}/port_forwardings/{forwarding_id}",
        Rule(rule::UPDATE_FLOATINGIP_PORT_FORWARDING, own),
        forwarding::update
    ),
    route!(
        Delete,
        "/v2.0/floatingips/{id}/port_forwardings/{forwarding_id}",
        Rule(rule::DELETE_FLOATINGIP_PORT_FORWARDING, own),
        forwarding::delete
    ),
    route!(Get, "/v2.0/rbac-policies", rule::GET_RBAC_POLICY, rbac::list),
    route!(Post, "/v2.0/rbac-policies", Rule(rule::CREATE_RBAC_POLICY, new), rbac::create),
    route!(Get, "/v2.0/rbac-policies/{id}", rule::GET_RBAC_POLICY, rbac::show),
    route!(Put, "/v2.0/rbac-policies/{id}", Rule(rule::UPDATE_RBAC_POLICY, own), rbac::update),
    route!(Delete, "/v2.0/rbac-policies/{id}", Rule(rule::DELETE_RBAC_POLICY, own), rbac::delete),
    route!(Get, "/v2.0/qos/policies", rule::GET_POLICY, qos::list),
    route!(Post, "/v2.0/qos/policies", rule::CREATE_POLICY, qos::create),
    route!(Get, "/v2.0/qos/policies/{id}", rule::GET_POLICY, qos::show),
    route!(Put, "/v2.0/qos/policies/{id}", rule::UPDATE_POLICY, qos::update),
    route!(Delete, "/v2.0/qos/policies/{id}", rule::DELETE_POLICY, qos::delete),
    route!(
        Get,
        "/v2.0/qos/policies/{id}/bandwidth_limit_rules",
        rule::GET_POLICY_BANDWIDTH_LIMIT_RULE,
        qos::list_rules
    ),
    route!(
        Post,
        "/v2.0/qos/policies/{id}/bandwidth_limit_rules",
        rule::CREATE_POLICY_BANDWIDTH_LIMIT_RULE,
        qos::create_rule
    ),
    route!(
        Get,
        "/v2.0/qos/policies/{id}/bandwidth_limit_rules/{rule_id}",
        rule::GET_POLICY_BANDWIDTH_LIMIT_RULE,
        qos::show_rule
    ),
    route!(
        Put,
        "/v2.0/qos/policies/{id}/bandwidth_limit_rules/{rule_id}",
        rule::UPDATE_POLICY_BANDWIDTH_LIMIT_RULE,
        qos::update_rule
    ),
    route!(
        Delete,
        "/v2.0/qos/policies/{id}/bandwidth_limit_rules/{rule_id}",
        rule::DELETE_POLICY_BANDWIDTH_LIMIT_RULE,
        qos::delete_rule
    ),
    route!(Get, "/v2.0/qos/rule-types", rule::GET_RULE_TYPE, qos::rule_types),
    route!(Get, "/v2.0/qos/rule-types/{name}", rule::GET_RULE_TYPE, qos::rule_type),
    route!(
        Get as Change,
        "/v2.0/auto-allocated-topology/{project_id}",
        Rule(rule::GET_AUTO_ALLOCATED_TOPOLOGY, project_or_own),
        topology::show
    ),
    route!(
        Delete,
        "/v2.0/auto-allocated-topology/{project_id}",
        Rule(rule::DELETE_AUTO_ALLOCATED_TOPOLOGY, project_or_own),
        topology::delete
    ),
    route!(Get, "/v2.0/trunks", rule::GET_TRUNK, trunks::list),
    route!(Post, "/v2.0/trunks", Rule(rule::CREATE_TRUNK, new), trunks::create),
    route!(Get, "/v2.0/trunks/{id}", rule::GET_TRUNK, trunks::show),
    route!(Put, "/v2.0/trunks/{id}", Rule(rule::UPDATE_TRUNK, own), trunks::update),
    route!(Delete, "/v2.0/trunks/{id}", Rule(rule::DELETE_TRUNK, own), trunks::delete),
    route!(Get, "/v2.0/trunks/{id}/get_subports", rule::GET_SUBPORTS, trunks::list_subports),
    route!(Put, "/v2.0/trunks/{id}/add_subports", Rule(rule::ADD_SUBPORTS, own), trunks::add_subports),
    route!(
        Put,
        "/v2.0/trunks/{id}/remove_subports",
        Rule(rule::REMOVE_SUBPORTS, own),
        trunks::remove_subports
    ),
    route!(Get, "/v2.0/network_segment_ranges", rule::GET_NETWORK_SEGMENT_RANGE, segment_ranges::list),
    route!(Post, "/v2.0/network_segment_ranges", rule::CREATE_NETWORK_SEGMENT_RANGE, segment_ranges::create),
    route!(Get, "/v2.0/network_segment_ranges/{id}", rule::GET_NETWORK_SEGMENT_RANGE, segment_ranges::show),
    route!(
        Put,
        "/v2.0/network_segment_ranges/{id}",
        rule::UPDATE_NETWORK_SEGMENT_RANGE,
        segment_ranges::update
    ),
    route!(
        Delete,
        "/v2.0/network_segment_ranges/{id}",
        rule::DELETE_NETWORK_SEGMENT_RANGE,
        segment_ranges::delete
    ),
    route!(
        Get,
        "/v2.0/default-security-group-rules",
        rule::GET_DEFAULT_SECURITY_GROUP_RULE,
        default_rules::list
    ),
    route!(
        Post,
        "/v2.0/default-security-group-rules",
        rule::CREATE_DEFAULT_SECURITY_GROUP_RULE,
        default_rules::create
    ),
    route!(
        Get,
        "/v2.0/default-security-group-rules/{id}",
        rule::GET_DEFAULT_SECURITY_GROUP_RULE,
        default_rules::show
    ),
    route!(
        Delete,
        "/v2.0/default-security-group-rules/{id}",
        rule::DELETE_DEFAULT_SECURITY_GROUP_RULE,
        default_rules::delete
    ),
    route!(Get, "/v2.0/{kind}/{id}/tags", rule::GET_TAGS, tags::list),
    route!(Put, "/v2.0/{kind}/{id}/tags", Rule(rule::UPDATE_TAGS, own), tags::replace),
    route!(Delete, "/v2.0/{kind}/{id}/tags", Rule(rule::DELETE_TAGS, own), tags::clear),
    route!(Get, "/v2.0/{kind}/{id}/tags/{tag}", rule::GET_TAGS, tags::has),
    route!(Put, "/v2.0/{kind}/{id}/tags/{tag}", Rule(rule::UPDATE_TAGS, own), tags::add),
    route!(Delete, "/v2.0/{kind}/{id}/tags/{tag}", Rule(rule::DELETE_TAGS, own), tags::remove),
];
