//! Routers: their interfaces in subnets, their gateway, and the host that each of them is on.

use crate::addresses::overlap;
use crate::eye::Eye;
use crate::ids::uuid;
use crate::input::{self, bad_of, fault, switch};
use crate::lists::{self, Kind};
use crate::ports::{self, Taker, Wish, allocate};
use crate::{networks, quotas, subnets};
use cloud_state::network::{
    FloatingBy, ForwardingsBy, Gateway, INTERFACE, Meta, Port, PortsBy, Router, RoutersBy, Subnet, Tables,
    Way, Wire,
};
use cloud_state::{Ctx, Reply, State};
use core::net::IpAddr;
use http_core::{Answer, Fault, Fields};
use serde_json::{Map, Value, json};

pub const KIND: Kind = Kind {
    one: "router",
    many: "routers",
    attributes: &[
        "id",
        "name",
        "tenant_id",
        "project_id",
        "admin_state_up",
        "status",
        "external_gateway_info",
        "description",
        "availability_zones",
        "distributed",
        "ha",
        "availability_zone_hints",
        "routes",
        "flavor_id",
        "tags",
        "created_at",
        "updated_at",
        "revision_number",
    ],
};
pub const GATEWAY: &str = "network:router_gateway";

pub fn find<'s>(all: &'s Tables, eye: &Eye, id: &str) -> Result<&'s Router, Fault> {
    let found = all.routers.get(id).filter(|r| eye.router(r));
    found.ok_or_else(|| fault(404, "RouterNotFound", format!("Router {id} could not be found")))
}
/// Its ports in subnets of projects.
pub fn interfaces<'s>(all: &'s Tables, router: &str) -> impl Iterator<Item = &'s Port> + use<'s> {
    all.ports.by(PortsBy::Device(router)).filter(|p| p.owner == INTERFACE)
}

fn json(all: &Tables, eye: &Eye, r: &Router) -> Value {
    let gateway = r.gateway.as_ref().map(|g| {
        let ips = all.ports.get(&g.port).into_iter().flat_map(|p| &p.ips);
        let ips: Vec<Value> = ips.map(|f| json!({"subnet_id": f.subnet, "ip_address": f.address})).collect();
        json!({"network_id": g.network, "external_fixed_ips": ips, "enable_snat": g.snat})
    });
    let mut out = json!({
        "id": r.id, "name": r.name, "admin_state_up": r.up, "status": "ACTIVE",
        "external_gateway_info": gateway, "availability_zones": [], "availability_zone_hints": [],
        "routes": subnets::ways_json(&r.ways), "flavor_id": null,
    });
    if eye.is_admin {
        (out["distributed"], out["ha"]) = (false.into(), false.into());
    }
    crate::faults::show(all, &r.host, &r.id, &mut out);
    r.meta.show(&r.project, out)
}

/// `GET /v2.0/routers`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Reply {
    let (all, eye) = (&state.network, Eye::of(ctx));
    let rows = eye.select(&all.routers, [RoutersBy::Project(eye.project())]);
    lists::list_rows(ctx, &KIND, &[], &rows, |r| eye.router(r).then(|| json(all, &eye, r)))
}
/// `GET /v2.0/routers/{id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Reply {
    let (all, eye) = (&state.network, Eye::of(ctx));
    lists::show(ctx, &KIND, json(all, &eye, find(all, &eye, ctx.param("id"))?))
}

/// Gives each router that has anything to do a host that can carry it. One that runs stays where it is, also
/// if its host is silent: the namespace outlives the agent.
pub fn place(all: &mut Tables) {
    place_without(all, None);
}
/// True if a router of this host could go to another one.
pub fn can_move_routers(state: &State, host: &str) -> bool {
    let all = &state.network;
    let has_room =
        |r: &Router| all.hosts.iter().any(|h| h.alive && h.name != host && carries(all, r, &h.name));
    all.routers.by(RoutersBy::Host(host)).any(has_room)
}
/// The routers of a host that is not alive move. The caller vouches that they answer there no more.
pub fn move_routers(state: &mut State, host: &str) {
    place_without(&mut state.network, Some(host));
}
fn place_without(all: &mut Tables, host: Option<&str>) {
    let is_idle = |r: &&Router| Some(r.host.as_str()) == host || !carries(all, r, &r.host);
    let idle: Vec<Router> = all.routers.iter().filter(is_idle).cloned().collect();
    for mut r in idle {
        let load = |host: &str| all.routers.totals(RoutersBy::Host(host)).count;
        let hosts = all.hosts.iter().filter(|h| h.alive && carries(all, &r, &h.name));
        let host = hosts.min_by_key(|h| load(&h.name)).map(|h| h.name.clone()).unwrap_or_default();
        if host == r.host {
            continue;
        }
        let own: Vec<Port> = all.ports.by(PortsBy::Device(&r.id)).filter(|p| p.is_own()).cloned().collect();
        for mut p in own {
            p.host.clone_from(&host);
            all.ports.put(p);
        }
        r.host = host;
        all.routers.put(r);
    }
}
/// The host has all physical networks that the router's ports are in.
fn carries(all: &Tables, r: &Router, host: &str) -> bool {
    let Some(host) = all.hosts.get(host) else { return false };
    let mut ports = all.ports.by(PortsBy::Device(&r.id)).filter(|p| p.is_own()).peekable();
    ports.peek().is_some()
        && ports.all(|p| match all.networks.get(&p.network).map(|n| &n.wire) {
            Some(Wire::Flat(name)) => host.bridges.contains_key(name),
            _ => true,
        })
}

/// The guests' addresses that a router's floating addresses lead to.
fn floating_targets<'t>(all: &'t Tables, router: &str) -> impl Iterator<Item = IpAddr> + use<'t> {
    let whole = all.floating.by(FloatingBy::Router(router)).filter_map(|f| Some(f.target.as_ref()?.fixed));
    whole.chain(all.forwardings.by(ForwardingsBy::Router(router)).map(|f| IpAddr::V4(*f.internal.ip())))
}
fn drop_gateway(all: &mut Tables, r: &mut Router) -> Result<(), Fault> {
    let Some(g) = &r.gateway else { return Ok(()) };
    if floating_targets(all, &r.id).next().is_some() {
        let says = format!(
            "Gateway cannot be updated for router {}, since a gateway to external network {} is required by one or more floating IPs.",
            r.id, g.network
        );
        return Err(fault(409, "RouterExternalGatewayInUseByFloatingIp", says));
    }
    ports::remove(all, &g.port);
    r.gateway = None;
    Ok(())
}

fn set_gateway(
    ctx: &Ctx<'_>,
    all: &mut Tables,
    eye: &Eye,
    r: &mut Router,
    info: &Value,
) -> Result<(), Fault> {
    let info = match info {
        Value::Null => return drop_gateway(all, r),
        Value::Object(o) if o.is_empty() => return drop_gateway(all, r),
        Value::Object(o) => Fields(o),
        _ => return Err(input::bad("Invalid input for external_gateway_info. Reason: it is no dictionary.")),
    };
    eye.only_admin("update_router:external_gateway_info", info, &["external_fixed_ips"])?;
    if info.get("enable_snat").is_some() && !eye.is_admin {
        let says = "rule:update_router:external_gateway_info:enable_snat is disallowed by policy";
        return Err(fault(403, "PolicyNotAuthorized", says));
    }
    let snat = switch(info, "enable_snat")?;
    let network = networks::find(all, eye, info.need_text("network_id", 1..=64)?)?.clone();
    if !eye.has_as_external(all, &network) {
        return Err(bad_of("router", format!("Network {} is not an external network", network.id)));
    }
    let wishes = ports::wishes(info, "external_fixed_ips")?.filter(|w| !w.is_empty());
    let same = r.gateway.clone().filter(|g| g.network == network.id);
    let mut port = match &same {
        Some(g) => all.ports.get(&g.port).cloned(),
        None => None,
    };
    if port.is_none() {
        drop_gateway(all, r)?;
    }
    let is_new = port.is_none();
    let port = port.get_or_insert_with(|| ports::new(ctx, all, "", &network.id, GATEWAY, &r.id));
    if is_new || wishes.is_some() {
        let to = Taker { network: &network.id, owner: GATEWAY, mac: &port.mac, has: &port.ips };
        port.ips = allocate(ctx, all, to, wishes.as_deref())?;
        port.host.clone_from(&r.host);
    }
    let gateway_subnets: Vec<&Subnet> = port.ips.iter().filter_map(|f| all.subnets.get(&f.subnet)).collect();
    for s in interfaces(all, &r.id).flat_map(|p| &p.ips).filter_map(|f| all.subnets.get(&f.subnet)) {
        if let Some(g) = gateway_subnets.iter().find(|g| overlap(&g.cidr, &s.cidr)) {
            let says = format!(
                "Cidr {} of subnet {} overlaps with cidr {} of subnet {}",
                g.cidr, g.id, s.cidr, s.id
            );
            return Err(bad_of("router", says));
        }
    }
    let snat = snat.or(same.map(|g| g.snat)).unwrap_or(true);
    r.gateway = Some(Gateway { network: network.id, port: port.id.clone(), snat });
    all.ports.put(port.clone());
    Ok(())
}

/// Each next hop must be a neighbour, and not the router itself.
fn check_ways(all: &Tables, r: &Router, ways: &[Way]) -> Result<(), Fault> {
    let own: Vec<&Port> = all.ports.by(PortsBy::Device(&r.id)).filter(|p| p.is_own()).collect();
    let subnets: Vec<&Subnet> =
        own.iter().flat_map(|p| &p.ips).filter_map(|f| all.subnets.get(&f.subnet)).collect();
    for way in ways {
        let why = if !subnets.iter().any(|s| s.cidr.contains(&way.nexthop)) {
            "the nexthop is not connected with router"
        } else if own.iter().flat_map(|p| &p.ips).any(|f| f.address == way.nexthop) {
            "the nexthop is used by router"
        } else {
            continue;
        };
        let says = format!("Invalid format for routes: {}, {why}", subnets::ways_json(ways));
        return Err(fault(400, "InvalidRoutes", says));
    }
    Ok(())
}

fn set(
    ctx: &Ctx<'_>,
    all: &mut Tables,
    eye: &Eye,
    r: &mut Router,
    body: &Map<String, Value>,
) -> Result<(), Fault> {
    let f = Fields(body);
    if let Some(name) = input::name(f)? {
        name.clone_into(&mut r.name);
    }
    if let Some(d) = input::description(f)? {
        d.clone_into(&mut r.meta.description);
    }
    r.up = switch(f, "admin_state_up")?.unwrap_or(r.up);
    for name in ["distributed", "ha"] {
        if switch(f, name)? == Some(true) {
            return Err(Fault::absent("routers on more than one host").kind("HTTPNotImplemented"));
        }
    }
    if f.get("flavor_id").is_some() {
        return Err(Fault::absent("flavors of routers").kind("HTTPNotImplemented"));
    }
    if let Some(info) = body.get("external_gateway_info") {
        set_gateway(ctx, all, eye, r, info)?;
    }
    if let Some(ways) = subnets::ways(f, "routes")? {
        check_ways(all, r, &ways)?;
        r.ways = ways;
    }
    Ok(())
}

/// Stores a changed router, and gives it a host if it needs one now.
fn keep(ctx: &Ctx<'_>, all: &mut Tables, mut r: Router) -> Router {
    r.meta.touch(ctx.now);
    let id = r.id.clone();
    all.routers.put(r.clone());
    place(all);
    all.routers.get(&id).cloned().unwrap_or(r)
}

pub fn create_one(
    ctx: &Ctx<'_>,
    all: &mut Tables,
    eye: &Eye,
    body: &Map<String, Value>,
) -> Result<Value, Fault> {
    let f = Fields(body);
    eye.only_admin("create_router", f, &["distributed", "ha"])?;
    let project = input::project(ctx, f)?;
    quotas::check(all, &project, "router", 1)?;
    let mut r = Router {
        id: uuid(&ctx.random()),
        project,
        name: String::new(),
        up: true,
        gateway: None,
        ways: Vec::new(),
        host: String::new(),
        meta: Meta::new(ctx.now, ""),
    };
    set(ctx, all, eye, &mut r, body)?;
    let r = keep(ctx, all, r);
    Ok(json(all, eye, &r))
}
/// `POST /v2.0/routers`.
pub fn create(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let (bodies, is_many) = input::bodies(ctx, &KIND)?;
    let eye = Eye::of(ctx);
    let made = bodies.iter().map(|b| create_one(ctx, &mut state.network, &eye, b));
    lists::made(&KIND, is_many, made.collect::<Result<_, Fault>>()?)
}
/// `PUT /v2.0/routers/{id}`.
pub fn update(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let (all, eye) = (&mut state.network, Eye::of(ctx));
    let mut r = find(all, &eye, ctx.param("id"))?.clone();
    let body = input::change(ctx, &KIND, &["flavor_id"])?;
    set(ctx, all, &eye, &mut r, &body)?;
    let r = keep(ctx, all, r);
    Ok(lists::told(200, &KIND, json(all, &eye, &r)))
}
/// `DELETE /v2.0/routers/{id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    remove(&mut state.network, &Eye::of(ctx), ctx.param("id"))?;
    Ok(Answer::empty(204))
}
pub fn remove(all: &mut Tables, eye: &Eye, id: &str) -> Result<(), Fault> {
    let mut r = find(all, eye, id)?.clone();
    let ports: Vec<&str> = interfaces(all, &r.id).map(|p| p.id.as_str()).collect();
    if !ports.is_empty() {
        let says = format!("Router {} has ports still attached: {}", r.id, ports.join(", "));
        return Err(fault(409, "RouterInUse", says));
    }
    drop_gateway(all, &mut r)?;
    all.routers.remove(&r.id);
    Ok(())
}

/// The answer of both calls below.
fn interface(r: &Router, p: &Port) -> Answer {
    let subnets: Vec<&str> = p.ips.iter().map(|f| f.subnet.as_str()).collect();
    let body = json!({
        "id": r.id, "project_id": r.project, "tenant_id": r.project, "port_id": p.id,
        "network_id": p.network, "subnet_id": subnets.last(), "subnet_ids": subnets,
    });
    Answer::json(200, &body)
}
fn body(ctx: &Ctx<'_>) -> Result<Map<String, Value>, Fault> {
    Fields::whole(ctx.request).map_err(|_| input::bad("Body contains invalid data"))
}

/// The router's other subnets may not overlap with a new one.
fn check_overlap(all: &Tables, r: &Router, new: &Subnet) -> Result<(), Fault> {
    let own = all.ports.by(PortsBy::Device(&r.id)).filter(|p| p.is_own());
    for s in own.flat_map(|p| &p.ips).filter_map(|f| all.subnets.get(&f.subnet)) {
        if s.id == new.id {
            return Err(bad_of("router", format!("Router already has a port on subnet {}", s.id)));
        }
        if overlap(&s.cidr, &new.cidr) {
            let says = format!(
                "Cidr {} of subnet {} overlaps with cidr {} of subnet {}",
                new.cidr, new.id, s.cidr, s.id
            );
            return Err(bad_of("router", says));
        }
    }
    Ok(())
}

/// `PUT /v2.0/routers/{id}/add_router_interface`.
pub fn add_interface(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let (all, eye) = (&mut state.network, Eye::of(ctx));
    let id = find(all, &eye, ctx.param("id"))?.id.clone();
    Ok(attach(ctx, all, &eye, &id, Fields(&body(ctx)?))?)
}
pub fn attach(ctx: &Ctx<'_>, all: &mut Tables, eye: &Eye, id: &str, f: Fields<'_>) -> Result<Answer, Fault> {
    let r = find(all, eye, id)?.clone();
    let port = match (f.text("subnet_id", 1..=64)?, f.text("port_id", 1..=64)?) {
        (Some(_), Some(_)) => {
            return Err(bad_of("router", "Cannot specify both subnet-id and port-id"));
        }
        (None, None) => return Err(bad_of("router", "Either subnet_id or port_id must be specified")),
        (None, Some(id)) => {
            let mut p = ports::find(all, eye, id)?.clone();
            if !p.device.is_empty() {
                let says = format!(
                    "Unable to complete operation on port {} for network {}. Port already has an attached device {}.",
                    p.id, p.network, p.device
                );
                return Err(fault(409, "PortInUse", says));
            }
            if p.ips.is_empty() {
                return Err(bad_of("router", "Router port must have at least one fixed IP"));
            }
            for s in p.ips.iter().filter_map(|f| all.subnets.get(&f.subnet)) {
                check_overlap(all, &r, s)?;
            }
            (p.device, p.owner) = (r.id.clone(), INTERFACE.to_owned());
            if p.qos_policy.is_some() {
                return Err(Fault::absent("QoS on the ports of routers").kind("HTTPNotImplemented"));
            }
            (p.security, p.groups, p.pairs) = (false, Vec::new(), Vec::new());
            p
        }
        (Some(id), None) => {
            let s = subnets::find(all, eye, id)?.clone();
            if !eye.owns(&s.project) {
                let says = format!("Cannot add interface to router: subnet {id} belongs to another project");
                return Err(bad_of("router", says));
            }
            let Some(gateway) = s.gateway else {
                return Err(bad_of("router", "Subnet for router interface must have a gateway IP"));
            };
            check_overlap(all, &r, &s)?;
            let wish = Wish { subnet: Some(s.id.clone()), address: Some(gateway) };
            // (IPv6 subnets of one network share a port, and with it the MAC that is announced.)
            let shared = interfaces(all, &r.id).find(|p| {
                let is_v6 = p.ips.iter().all(|f| f.address.is_ipv6());
                s.is_v6() && is_v6 && p.network == s.network
            });
            let shared = shared.cloned();
            if shared.is_none() {
                quotas::check(all, &r.project, "port", 1)?;
            }
            let mut p =
                shared.unwrap_or_else(|| ports::new(ctx, all, &r.project, &s.network, INTERFACE, &r.id));
            let to = Taker { network: &s.network, owner: INTERFACE, mac: &p.mac, has: &[] };
            let mut new = allocate(ctx, all, to, Some(&[wish]))?;
            p.ips.append(&mut new);
            p
        }
    };
    let mut port = port;
    port.host.clone_from(&r.host);
    port.meta.touch(ctx.now);
    all.ports.put(port.clone());
    let r = keep(ctx, all, r);
    Ok(interface(&r, &port))
}

/// `PUT /v2.0/routers/{id}/remove_router_interface`.
pub fn remove_interface(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let (all, eye) = (&mut state.network, Eye::of(ctx));
    let id = find(all, &eye, ctx.param("id"))?.id.clone();
    Ok(detach(ctx, all, &eye, &id, Fields(&body(ctx)?))?)
}
pub fn detach(ctx: &Ctx<'_>, all: &mut Tables, eye: &Eye, id: &str, f: Fields<'_>) -> Result<Answer, Fault> {
    let r = find(all, eye, id)?.clone();
    let (subnet, port) = (f.text("subnet_id", 1..=64)?, f.text("port_id", 1..=64)?);
    let has = |p: &&Port| {
        subnet.is_none_or(|s| p.ips.iter().any(|f| f.subnet == s)) && port.is_none_or(|id| p.id == id)
    };
    let found = match (port, subnet) {
        (None, None) => return Err(bad_of("router", "Either subnet_id or port_id must be specified")),
        _ => interfaces(all, &r.id).find(has).cloned(),
    };
    let Some(mut p) = found else {
        let (kind, says) = match (port, subnet) {
            (Some(id), _) => (
                "RouterInterfaceNotFound",
                format!("Router {} does not have an interface with id {id}", r.id),
            ),
            (_, id) => (
                "RouterInterfaceNotFoundForSubnet",
                format!("Router {} has no interface on subnet {}", r.id, id.unwrap_or_default()),
            ),
        };
        return Err(fault(404, kind, says));
    };
    let goes: Vec<Subnet> = p
        .ips
        .iter()
        .filter(|f| port.is_some() || subnet == Some(&*f.subnet))
        .filter_map(|f| all.subnets.get(&f.subnet).cloned())
        .collect();
    for s in &goes {
        if floating_targets(all, &r.id).any(|address| s.cidr.contains(&address)) {
            let says = format!(
                "Router interface for subnet {} on router {} cannot be deleted, as it is required by one or more floating IPs.",
                s.id, r.id
            );
            return Err(fault(409, "RouterInterfaceInUseByFloatingIP", says));
        }
        if r.ways.iter().any(|w| s.cidr.contains(&w.nexthop)) {
            let says = format!(
                "Router interface for subnet {} on router {} cannot be deleted, as it is required by one or more routes.",
                s.id, r.id
            );
            return Err(fault(409, "RouterInterfaceInUseByRoute", says));
        }
    }
    let mut gone = p.clone();
    gone.ips.retain(|f| goes.iter().any(|s| s.id == f.subnet));
    p.ips.retain(|f| goes.iter().all(|s| s.id != f.subnet));
    if p.ips.is_empty() {
        ports::remove(all, &p.id);
    } else {
        p.meta.touch(ctx.now);
        all.ports.put(p);
    }
    let r = keep(ctx, all, r);
    Ok(interface(&r, &gone))
}

/// `PUT /v2.0/routers/{id}/add_extraroutes`.
pub fn add_ways(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    change_ways(ctx, state, |have, ways| {
        have.retain(|w| !ways.contains(w));
        have.extend(ways);
    })
}
/// `PUT /v2.0/routers/{id}/remove_extraroutes`.
pub fn remove_ways(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    change_ways(ctx, state, |have, ways| have.retain(|w| !ways.contains(w)))
}
fn change_ways(ctx: &Ctx<'_>, state: &mut State, change: fn(&mut Vec<Way>, Vec<Way>)) -> Reply {
    let (all, eye) = (&mut state.network, Eye::of(ctx));
    let mut r = find(all, &eye, ctx.param("id"))?.clone();
    let body = input::change(ctx, &KIND, &[])?;
    let ways = subnets::ways(Fields(&body), "routes")?.unwrap_or_default();
    let mut all_ways = r.ways.clone();
    change(&mut all_ways, ways);
    check_ways(all, &r, &all_ways)?;
    r.ways = all_ways;
    let r = keep(ctx, all, r);
    Ok(lists::told(200, &KIND, json(all, &eye, &r)))
}
