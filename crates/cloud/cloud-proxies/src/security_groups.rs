//! `/os-security-groups` and `/os-security-group-rules`. Nova knows only rules for ingress.

use crate::upstream::{self, Call, network, page, project};
use cloud_api::compute::proxies::{
    self as api, CreateRule, SecurityGroupResponse, SecurityGroups, SecurityGroupsQuery, SetSecurityGroup,
};
use cloud_api::{Accepted, Success};
use cloud_route::Query;
use cloud_state::compute::Server;
use cloud_state::{Ctx, Halt, State};
use http_core::{Fault, Method};
use serde::Deserialize;
use serde_json::json;
use std::collections::BTreeSet;

#[derive(Deserialize)]
struct Group {
    id: String,
    name: String,
    description: String,
    tenant_id: String,
    security_group_rules: Vec<Rule>,
}

#[derive(Deserialize)]
struct Rule {
    id: String,
    security_group_id: String,
    direction: String,
    ethertype: String,
    protocol: Option<String>,
    port_range_min: Option<i64>,
    port_range_max: Option<i64>,
    remote_ip_prefix: Option<String>,
    remote_group_id: Option<String>,
}

/// `own` describes the rule's group.
fn rule_view(state: &State, rule: Rule, own: impl Fn() -> Option<api::RemoteGroup>) -> api::Rule {
    let (from_port, to_port) = match (rule.protocol.as_deref(), rule.port_range_min, rule.port_range_max) {
        (Some("tcp" | "udp"), None, None) => (Some(1), Some(65_535)),
        (Some(_), min, max) => (min.or(Some(-1)), max.or(Some(-1))),
        (None, min, max) => (min, max),
    };

    // The group `default` is shown before it is stored, and its rules then name only itself.
    let group = rule.remote_group_id.and_then(|id| match state.network.groups.get(&id) {
        Some(g) => Some(api::RemoteGroup { name: Some(g.name.clone()), tenant_id: Some(g.project.clone()) }),
        None => own(),
    });
    let everybody = if rule.ethertype == "IPv6" { "::/0" } else { "0.0.0.0/0" };
    let cidr = group.is_none().then(|| rule.remote_ip_prefix.unwrap_or_else(|| everybody.to_owned()));
    api::Rule {
        id: rule.id,
        parent_group_id: rule.security_group_id,
        ip_protocol: rule.protocol,
        from_port,
        to_port,
        group: group.unwrap_or_default(),
        ip_range: api::IpRange { cidr },
    }
}

fn view(state: &State, group: Group) -> api::SecurityGroup {
    let Group { id, name, description, tenant_id, security_group_rules } = group;
    let ingress = security_group_rules.into_iter().filter(|rule| rule.direction == "ingress");
    let own = || Some(api::RemoteGroup { name: Some(name.clone()), tenant_id: Some(tenant_id.clone()) });
    let rules = ingress.map(|rule| rule_view(state, rule, own)).collect();
    api::SecurityGroup { id, name, description, tenant_id, rules }
}

fn sorted(mut groups: Vec<Group>) -> Vec<Group> {
    groups.sort_by(|a, b| (&a.tenant_id, &a.name).cmp(&(&b.tenant_id, &b.name)));
    groups
}

fn list_response(state: &State, groups: impl Iterator<Item = Group>) -> Success<SecurityGroups> {
    Success::new(SecurityGroups { security_groups: groups.map(|group| view(state, group)).collect() })
}

fn response(state: &State, body: &upstream::Body) -> Result<Success<SecurityGroupResponse>, Halt> {
    Ok(Success::new(SecurityGroupResponse { security_group: view(state, body.field("security_group")?) }))
}

/// A call about the group that the path names.
fn call(ctx: &Ctx<'_>, method: Method) -> Result<Call, Fault> {
    Ok(network(method, &format!("security-groups/{}", upstream::id(ctx, "Security group")?)))
}

fn with_fields(call: Call, SetSecurityGroup { security_group: group }: SetSecurityGroup) -> Call {
    call.resource("security_group", json!({"name": group.name, "description": group.description}))
}

/// `GET /os-security-groups`.
pub fn list(
    ctx: &Ctx<'_>,
    state: &State,
    Query(query): Query<SecurityGroupsQuery>,
) -> Result<Success<SecurityGroups>, Halt> {
    let owner = if query.all_tenants { None } else { Some(project(ctx)?) };
    let body = network(Method::Get, "security-groups").query("tenant_id", owner).read(ctx, state)?;
    Ok(list_response(state, page(sorted(body.field("security_groups")?), &query.page)))
}

/// The groups of a server's ports.
pub fn of_server(ctx: &Ctx<'_>, state: &State, server: &Server) -> Result<Success<SecurityGroups>, Halt> {
    let ports = server.nics.iter().filter_map(|nic| state.network.ports.get(&nic.port));
    let ids: BTreeSet<&String> = ports.flat_map(|port| &port.groups).collect();
    let groups = match ids.is_empty() {
        true => Vec::new(),
        false => {
            let call = network(Method::Get, "security-groups");
            let call = ids.into_iter().fold(call, |call, id| call.query("id", Some(id)));
            call.read(ctx, state)?.field("security_groups")?
        }
    };
    Ok(list_response(state, sorted(groups).into_iter()))
}

/// `GET /os-security-groups/{id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<SecurityGroupResponse>, Halt> {
    response(state, &call(ctx, Method::Get)?.read(ctx, state)?)
}

/// `POST /os-security-groups`.
pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: SetSecurityGroup,
) -> Result<Success<SecurityGroupResponse>, Halt> {
    let body = with_fields(network(Method::Post, "security-groups"), body).change(ctx, state)?;
    response(state, &body)
}

/// `PUT /os-security-groups/{id}`.
pub fn update(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: SetSecurityGroup,
) -> Result<Success<SecurityGroupResponse>, Halt> {
    let body = with_fields(call(ctx, Method::Put)?, body).change(ctx, state)?;
    response(state, &body)
}

/// `DELETE /os-security-groups/{id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<Accepted, Halt> {
    call(ctx, Method::Delete)?.change(ctx, state)?;
    Ok(Accepted::EMPTY)
}

/// `POST /os-security-group-rules`.
pub fn create_rule(
    ctx: &Ctx<'_>,
    state: &mut State,
    CreateRule { security_group_rule: rule }: CreateRule,
) -> Result<Success<api::RuleResponse>, Halt> {
    // Clients send the empty text for a field that they do not set.
    let [protocol, cidr, group] =
        [rule.ip_protocol, rule.cidr, rule.group_id].map(|text| text.filter(|text| !text.is_empty()));
    let cidr = group.is_none().then(|| cidr.unwrap_or_else(|| "0.0.0.0/0".to_owned()));
    let [min, max] = [rule.from_port, rule.to_port].map(|port| port.filter(|port| *port >= 0));
    let fields = json!({
        "security_group_id": rule.parent_group_id, "direction": "ingress",
        "ethertype": if cidr.as_ref().is_some_and(|cidr| cidr.contains(':')) { "IPv6" } else { "IPv4" },
        "protocol": protocol.map(|protocol| protocol.to_lowercase()),
        "port_range_min": min, "port_range_max": max, "remote_ip_prefix": cidr, "remote_group_id": group,
    });

    let call = network(Method::Post, "security-group-rules").resource("security_group_rule", fields);
    let rule = call.change(ctx, state)?.field("security_group_rule")?;
    Ok(Success::new(api::RuleResponse { security_group_rule: rule_view(state, rule, || None) }))
}

/// `DELETE /os-security-group-rules/{id}`.
pub fn delete_rule(ctx: &Ctx<'_>, state: &mut State) -> Result<Accepted, Halt> {
    let id = upstream::id(ctx, "Security group rule")?;
    network(Method::Delete, &format!("security-group-rules/{id}")).change(ctx, state)?;
    Ok(Accepted::EMPTY)
}
