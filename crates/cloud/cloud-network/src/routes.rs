//! The paths of the network service, each with its rule, what the rule looks at, and its handler.

use crate::eye::Eye;
use crate::{about, floating, groups, networks, pools, ports, quotas, routers, subnets, tags};
use cloud_state::rights::Target;
use cloud_state::service::May::{Everybody, Rule};
use cloud_state::service::{Entry, change, read};
use cloud_state::{Ctx, Halt, Reply, State};
use http_core::Method::{Delete, Post, Put};
use http_core::{Fault, Route};
use serde_json::Value;

fn none(_: &Ctx<'_>, _: &State) -> Target {
    Target::default()
}
fn of(project: Option<&str>) -> Target {
    Target { project: project.map(str::to_owned), ..Target::default() }
}

/// The owner of the new things. One that is for another project than the caller's decides.
fn new(ctx: &Ctx<'_>, _: &State) -> Target {
    let own = ctx.caller().project();
    let body: Value = serde_json::from_slice(&ctx.request.body).unwrap_or_default();
    let things = body.as_object().into_iter().flat_map(|b| b.values());
    let things = things.flat_map(|v| v.as_array().map_or(std::slice::from_ref(v), Vec::as_slice));
    let mut owners = things.flat_map(|t| [&t["project_id"], &t["tenant_id"]]).filter_map(Value::as_str);
    of(owners.find(|p| Some(*p) != own).or(own))
}

/// The owner of the thing that the path names. If the caller does not see it, the handler shall say that it
/// is not there: so the rule must not refuse first.
fn named(ctx: &Ctx<'_>, state: &State) -> Target {
    let (all, eye, id) = (&state.network, Eye::of(ctx), ctx.param("id"));
    let own = ctx.caller().project();
    let owner = None
        .or_else(|| all.networks.get(id).filter(|n| eye.network(n)).map(|n| &n.project))
        .or_else(|| all.subnets.get(id).filter(|s| eye.subnet(all, s)).map(|s| &s.project))
        .or_else(|| all.pools.get(id).filter(|p| eye.pool(p)).map(|p| &p.project))
        .or_else(|| all.scopes.get(id).filter(|s| eye.scope(s)).map(|s| &s.project));
    // (Ports, groups, routers and floating addresses are seen by those alone who may change them.)
    of(owner.map(String::as_str).or(own))
}
fn project(ctx: &Ctx<'_>, _: &State) -> Target {
    of(Some(ctx.param("project_id")))
}

/// Stock has these, and this release does not. To answer with an empty list would say that there are none.
fn absent(_: &Ctx<'_>, _: &State) -> Reply {
    Err(Halt::Fault(Fault::absent("this part of the network API").kind("HTTPNotImplemented")))
}
fn absent_change(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    absent(ctx, state)
}

/// See the module's documentation. The first that fits is taken.
pub const ROUTES: &[Route<Entry>] = &[
    read("/", Everybody, about::versions),
    read("/v2.0", Rule("get_resources", none), about::resources),
    read("/v2.0/extensions", Rule("get_extension", none), about::extensions),
    read("/v2.0/extensions/{alias}", Rule("get_extension", none), about::extension),
    read("/v2.0/agents", Rule("get_agent", none), about::agents),
    read("/v2.0/agents/{id}", Rule("get_agent", none), about::agent),
    read("/v2.0/availability_zones", Rule("get_availability_zone", none), about::zones),
    read("/v2.0/service-providers", Rule("get_service_provider", none), about::providers),
    read("/v2.0/network-ip-availabilities", Rule("get_network_ip_availability", none), networks::ip_uses),
    read(
        "/v2.0/network-ip-availabilities/{id}",
        Rule("get_network_ip_availability", none),
        networks::ip_use_of,
    ),
    read("/v2.0/networks", Rule("get_network", none), networks::list),
    change(Post, "/v2.0/networks", Rule("create_network", new), networks::create),
    read("/v2.0/networks/{id}", Rule("get_network", none), networks::show),
    change(Put, "/v2.0/networks/{id}", Rule("update_network", named), networks::update),
    change(Delete, "/v2.0/networks/{id}", Rule("delete_network", named), networks::delete),
    read("/v2.0/networks/{id}/dhcp-agents", Rule("get_agent", none), networks::dhcp_agents),
    read("/v2.0/subnets", Rule("get_subnet", none), subnets::list),
    change(Post, "/v2.0/subnets", Rule("create_subnet", new), subnets::create),
    read("/v2.0/subnets/{id}", Rule("get_subnet", none), subnets::show),
    change(Put, "/v2.0/subnets/{id}", Rule("update_subnet", named), subnets::update),
    change(Delete, "/v2.0/subnets/{id}", Rule("delete_subnet", named), subnets::delete),
    read("/v2.0/subnetpools", Rule("get_subnetpool", none), pools::list),
    change(Post, "/v2.0/subnetpools", Rule("create_subnetpool", new), pools::create),
    read("/v2.0/subnetpools/{id}", Rule("get_subnetpool", none), pools::show),
    change(Put, "/v2.0/subnetpools/{id}", Rule("update_subnetpool", named), pools::update),
    change(Delete, "/v2.0/subnetpools/{id}", Rule("delete_subnetpool", named), pools::delete),
    read("/v2.0/address-scopes", Rule("get_address_scope", none), pools::scopes),
    change(Post, "/v2.0/address-scopes", Rule("create_address_scope", new), pools::create_scope),
    read("/v2.0/address-scopes/{id}", Rule("get_address_scope", none), pools::scope),
    change(Put, "/v2.0/address-scopes/{id}", Rule("update_address_scope", named), pools::update_scope),
    change(Delete, "/v2.0/address-scopes/{id}", Rule("delete_address_scope", named), pools::delete_scope),
    read("/v2.0/ports", Rule("get_port", none), ports::list),
    change(Post, "/v2.0/ports", Rule("create_port", new), ports::create),
    read("/v2.0/ports/{id}", Rule("get_port", none), ports::show),
    change(Put, "/v2.0/ports/{id}", Rule("update_port", named), ports::update),
    change(Delete, "/v2.0/ports/{id}", Rule("delete_port", named), ports::delete),
    read("/v2.0/ports/{id}/bindings/{host}", Rule("get_port_binding", none), ports::binding),
    read("/v2.0/security-groups", Rule("get_security_group", none), groups::list),
    change(Post, "/v2.0/security-groups", Rule("create_security_group", new), groups::create),
    read("/v2.0/security-groups/{id}", Rule("get_security_group", none), groups::show),
    change(Put, "/v2.0/security-groups/{id}", Rule("update_security_group", named), groups::update),
    change(Delete, "/v2.0/security-groups/{id}", Rule("delete_security_group", named), groups::delete),
    read("/v2.0/security-group-rules", Rule("get_security_group_rule", none), groups::list_rules),
    change(Post, "/v2.0/security-group-rules", Rule("create_security_group_rule", new), groups::create_rule),
    read("/v2.0/security-group-rules/{id}", Rule("get_security_group_rule", none), groups::show_rule),
    change(
        Delete,
        "/v2.0/security-group-rules/{id}",
        Rule("delete_security_group_rule", named),
        groups::delete_rule,
    ),
    read("/v2.0/routers", Rule("get_router", none), routers::list),
    change(Post, "/v2.0/routers", Rule("create_router", new), routers::create),
    read("/v2.0/routers/{id}", Rule("get_router", none), routers::show),
    change(Put, "/v2.0/routers/{id}", Rule("update_router", named), routers::update),
    change(Delete, "/v2.0/routers/{id}", Rule("delete_router", named), routers::delete),
    change(
        Put,
        "/v2.0/routers/{id}/add_router_interface",
        Rule("add_router_interface", named),
        routers::add_interface,
    ),
    change(
        Put,
        "/v2.0/routers/{id}/remove_router_interface",
        Rule("remove_router_interface", named),
        routers::remove_interface,
    ),
    change(Put, "/v2.0/routers/{id}/add_extraroutes", Rule("add_extraroutes", named), routers::add_ways),
    change(
        Put,
        "/v2.0/routers/{id}/remove_extraroutes",
        Rule("remove_extraroutes", named),
        routers::remove_ways,
    ),
    read("/v2.0/floatingips", Rule("get_floatingip", none), floating::list),
    change(Post, "/v2.0/floatingips", Rule("create_floatingip", new), floating::create),
    read("/v2.0/floatingips/{id}", Rule("get_floatingip", none), floating::show),
    change(Put, "/v2.0/floatingips/{id}", Rule("update_floatingip", named), floating::update),
    change(Delete, "/v2.0/floatingips/{id}", Rule("delete_floatingip", named), floating::delete),
    read("/v2.0/quotas", Rule("get_quotas", none), quotas::list),
    read("/v2.0/quotas/{project_id}", Rule("get_quota", project), quotas::show),
    change(Put, "/v2.0/quotas/{project_id}", Rule("update_quota", project), quotas::update),
    change(Delete, "/v2.0/quotas/{project_id}", Rule("delete_quota", project), quotas::delete),
    read("/v2.0/quotas/{project_id}/default", Rule("get_quota", project), quotas::defaults),
    read("/v2.0/quotas/{project_id}/details", Rule("get_quota", project), quotas::details),
    read("/v2.0/quotas/{project_id}/details.json", Rule("get_quota", project), quotas::details),
    read("/v2.0/rbac-policies", Rule("get_absent", none), absent),
    change(Post, "/v2.0/rbac-policies", Rule("create_absent", none), absent_change),
    read("/v2.0/qos/policies", Rule("get_absent", none), absent),
    change(Post, "/v2.0/qos/policies", Rule("create_absent", none), absent_change),
    read("/v2.0/{kind}/{id}/tags", Rule("get_tags", named), tags::list),
    change(Put, "/v2.0/{kind}/{id}/tags", Rule("update_tags", named), tags::replace),
    change(Delete, "/v2.0/{kind}/{id}/tags", Rule("delete_tags", named), tags::clear),
    read("/v2.0/{kind}/{id}/tags/{tag}", Rule("get_tags", named), tags::has),
    change(Put, "/v2.0/{kind}/{id}/tags/{tag}", Rule("update_tags", named), tags::add),
    change(Delete, "/v2.0/{kind}/{id}/tags/{tag}", Rule("delete_tags", named), tags::remove),
];
