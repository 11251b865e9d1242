//! Routers: their interfaces in subnets, and their gateway.

use crate::addresses::overlap;
use crate::dependents::{self, check_extra_routes, floating_targets};
use crate::input::{self, bad_of, cleared, fault};
use crate::lists::{self, Listing, Shown};
use crate::ports::{self, IpOwner, IpRequest, allocate};
use crate::standard::{Creation, create_all, rename, standard};
use crate::visibility::Visibility;
use crate::{networks, policy as rule, quotas, subnets};
use cloud_api::network::ports::Status;
use cloud_api::network::{Create, Resource, Update, routers as api};
use cloud_api::{Json, NoContent, Success};
use cloud_route::Deferred;
use cloud_state::network::{
    Gateway, INTERFACE, Meta, Port, PortsBy, Router, RoutersBy, StaticRoute, Subnet, Tables,
};
use cloud_state::rights::Rule;
use cloud_state::{Ctx, Halt, Owned, State, ToChange};
use http_core::Fault;

pub const GATEWAY: &str = "network:router_gateway";

pub fn find<'s>(all: &'s Tables, visibility: &Visibility, id: &str) -> Result<&'s Router, Fault> {
    let found = all.routers.get(id).filter(|r| visibility.router(r));
    found.ok_or_else(|| fault(404, "RouterNotFound", format!("Router {id} could not be found")))
}

/// Its ports in subnets of projects.
pub fn interfaces<'s>(all: &'s Tables, router: &str) -> impl Iterator<Item = &'s Port> + use<'s> {
    all.ports.by(PortsBy::Device(router)).filter(|p| p.owner == INTERFACE)
}

fn json(all: &Tables, visibility: &Visibility, r: &Router) -> Json {
    let gateway = r.gateway.as_ref().map(|g| api::Gateway {
        network_id: g.network.as_str().into(),
        external_fixed_ips: all.ports.get(&g.port).map(ports::fixed_ips).unwrap_or_default(),
        enable_snat: g.snat,
    });

    let reason = crate::faults::reason(all, &r.host, &r.id).map(str::to_owned);
    api::Router {
        id: r.id.as_str().into(),
        name: r.name.clone(),
        admin_state_up: r.up,
        status: if reason.is_some() { Status::Error } else { Status::Active },
        status_reason: reason,
        external_gateway_info: gateway,
        availability_zones: Vec::new(),
        availability_zone_hints: Vec::new(),
        routes: subnets::routes(&r.routes),
        flavor_id: (),
        distributed: visibility.is_admin.then_some(false),
        ha: visibility.is_admin.then_some(false),
        standard: standard(&r.meta, &r.project),
    }
    .json()
}

/// `GET /v2.0/routers`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Listing<api::Router> {
    let all = &state.network;
    let visibility = Visibility::of(ctx);
    let rows = visibility.select(&all.routers, [RoutersBy::Project(visibility.project())]);
    lists::of_rows(ctx, &[], &rows, |r| visibility.router(r).then(|| json(all, &visibility, r)))
}

/// `GET /v2.0/routers/{id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Shown<api::Router> {
    let all = &state.network;
    let visibility = Visibility::of(ctx);
    lists::show(ctx, json(all, &visibility, find(all, &visibility, ctx.param("id"))?))
}

fn drop_gateway(all: &mut Tables, r: &mut Router) -> Result<(), Fault> {
    let Some(g) = &r.gateway else { return Ok(()) };
    if floating_targets(all, &r.id).next().is_some() {
        let message = format!(
            "Gateway cannot be updated for router {}, since a gateway to external network {} is required by one or more floating IPs.",
            r.id, g.network
        );
        return Err(fault(409, "RouterExternalGatewayInUseByFloatingIp", message));
    }

    ports::remove_for_cloud(all, &g.port);
    r.gateway = None;
    Ok(())
}

fn set_gateway(
    ctx: &Ctx<'_>,
    all: &mut Tables,
    visibility: &Visibility,
    r: &mut Router,
    info: Option<api::GatewaySettings>,
) -> Result<(), Fault> {
    let Some(api::GatewaySettings { network_id, enable_snat: snat, external_fixed_ips, qos_policy_id }) =
        info
    else {
        return drop_gateway(all, r);
    };
    if qos_policy_id.is_some_and(|id| !id.is_empty()) {
        return Err(input::absent("QoS on the gateways of routers"));
    }

    let chosen = [("external_fixed_ips", external_fixed_ips.is_some()), ("enable_snat", snat.is_some())];
    visibility.only_admin("update_router:external_gateway_info", &chosen)?;
    let network = networks::find(all, visibility, &network_id)?;
    if !visibility.has_as_external(all, network) {
        return Err(bad_of("router", format!("Network {} is not an external network", network_id)));
    }

    let ip_requests = ports::parse_ip_requests(external_fixed_ips)?.filter(|w| !w.is_empty());
    let same = r.gateway.clone().filter(|g| g.network == network_id);
    let mut port = match &same {
        Some(g) => all.ports.get(&g.port).map(Owned::for_cloud),
        None => None,
    };
    if port.is_none() {
        drop_gateway(all, r)?;
    }

    let is_new = port.is_none();
    let port = port.get_or_insert_with(|| ports::new(ctx, all, "", &network_id, GATEWAY, &r.id));
    if is_new || ip_requests.is_some() {
        let to = IpOwner { network: &network_id, owner: GATEWAY, mac: &port.mac, has: &port.ips };
        port.ips = allocate(ctx, all, to, ip_requests.as_deref())?;
        port.host.clone_from(&r.host);
    }

    let gateway_subnets: Vec<&Subnet> = port.ips.iter().filter_map(|f| all.subnets.get(&f.subnet)).collect();
    for s in interfaces(all, &r.id).flat_map(|p| &p.ips).filter_map(|f| all.subnets.get(&f.subnet)) {
        if let Some(g) = gateway_subnets.iter().find(|g| overlap(&g.cidr, &s.cidr)) {
            return Err(dependents::overlapping(g, s));
        }
    }

    let snat = snat.or(same.map(|g| g.snat)).unwrap_or(true);
    r.gateway = Some(Gateway { network: network_id, port: port.id.clone(), snat });
    all.ports.put(port.duplicate());
    Ok(())
}

fn set(
    ctx: &Ctx<'_>,
    all: &mut Tables,
    visibility: &Visibility,
    r: &mut Router,
    new: api::RouterSettings,
) -> Result<(), Fault> {
    input::no_zones(&new.availability_zone_hints)?;
    rename(new.naming, &mut r.name, &mut r.meta);
    r.up = new.admin_state_up.unwrap_or(r.up);
    if [new.distributed, new.ha].contains(&Some(true)) {
        return Err(input::absent("routers on more than one host"));
    }

    if let Some(info) = new.external_gateway_info {
        set_gateway(ctx, all, visibility, r, info.flatten())?;
    }

    if let Some(list) = cleared(new.routes) {
        let routes = subnets::parse_routes("routes", list)?;
        check_extra_routes(all, r, &routes)?;
        r.routes = routes;
    }

    Ok(())
}

/// Stores a changed router, and gives it a host if it needs one now.
fn keep(ctx: &Ctx<'_>, all: &mut Tables, mut r: Router) -> Router {
    r.meta.touch(ctx.now);
    let id = r.id.clone();
    all.routers.put(r.duplicate());
    crate::placement::schedule_routers(all, None);
    all.routers.get(&id).map(Owned::for_cloud).unwrap_or(r)
}

pub fn create_one(
    ctx: &Ctx<'_>,
    all: &mut Tables,
    visibility: &Visibility,
    new: api::NewRouter,
) -> Result<Router, Fault> {
    let flags = [("distributed", new.settings.distributed), ("ha", new.settings.ha)];
    visibility.only_admin("create_router", &flags.map(|(name, flag)| (name, flag == Some(true))))?;
    if new.flavor_id.is_some() {
        return Err(input::absent("flavors of routers"));
    }

    let project = input::project(ctx, &new.owner)?;
    quotas::check(all, &project, "router", 1)?;

    let mut r = Router {
        id: ctx.new_uuid(),
        project,
        name: String::new(),
        up: true,
        gateway: None,
        routes: Vec::new(),
        host: String::new(),
        meta: Meta::new(ctx.now, ""),
    };
    set(ctx, all, visibility, &mut r, new.settings)?;
    Ok(keep(ctx, all, r))
}

/// `POST /v2.0/routers`.
pub fn create(ctx: &Ctx<'_>, state: &mut State, body: Create<api::NewRouter>) -> Creation<api::Router> {
    let all = &mut state.network;
    let visibility = Visibility::of(ctx);
    create_all(body, |new| create_one(ctx, all, &visibility, new).map(|r| json(all, &visibility, &r)))
}

/// `PUT /v2.0/routers/{id}`.
pub fn update(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: Deferred<Update<api::RouterSettings>>,
) -> Shown<api::Router> {
    let all = &mut state.network;
    let visibility = Visibility::of(ctx);
    let mut r = find(all, &visibility, ctx.param("id"))?.to_change(ctx, rule::UPDATE_ROUTER)?;
    let Update(new) = body.0?;
    let before = all.clone();
    set(ctx, all, &visibility, &mut r, new)?;

    let r = keep(ctx, all, r);
    dependents::check_router(&before, all, &r.id)?;
    Ok(Success::new(json(all, &visibility, &r)))
}

/// `DELETE /v2.0/routers/{id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    remove(ctx, &mut state.network, ctx.param("id"))?;
    Ok(NoContent::EMPTY)
}

pub fn remove(ctx: &Ctx<'_>, all: &mut Tables, id: &str) -> Result<(), Fault> {
    let mut r = find(all, &Visibility::of(ctx), id)?.to_change(ctx, rule::DELETE_ROUTER)?;
    let ports: Vec<&str> = interfaces(all, &r.id).map(|p| p.id.as_str()).collect();
    if !ports.is_empty() {
        let message = format!("Router {} has ports still attached: {}", r.id, ports.join(", "));
        return Err(fault(409, "RouterInUse", message));
    }

    drop_gateway(all, &mut r)?;
    all.withdrawn_routers.remove(&r.id);
    all.routers.delete(r);
    Ok(())
}

/// The answer of both calls below.
fn interface(r: &Router, p: &Port) -> api::Interface {
    api::Interface {
        id: r.id.clone(),
        project_id: p.project.clone(),
        tenant_id: p.project.clone(),
        port_id: p.id.clone(),
        network_id: p.network.clone(),
        subnet_id: p.ips.last().map(|f| f.subnet.clone()),
        subnet_ids: p.ips.iter().map(|f| f.subnet.clone()).collect(),
    }
}

/// The router's other subnets may not overlap with a new one.
fn check_overlap(all: &Tables, r: &Router, new: &Subnet) -> Result<(), Fault> {
    let own = all.ports.by(PortsBy::Device(&r.id)).filter(|p| p.is_own());
    for s in own.flat_map(|p| &p.ips).filter_map(|f| all.subnets.get(&f.subnet)) {
        if s.id == new.id {
            return Err(bad_of("router", format!("Router already has a port on subnet {}", s.id)));
        }

        if overlap(&s.cidr, &new.cidr) {
            return Err(dependents::overlapping(new, s));
        }
    }

    Ok(())
}

/// A subnet's owner keeps the addresses outside its pools for its own routers.
fn check_in_pools(all: &Tables, visibility: &Visibility, p: &Port) -> Result<(), Fault> {
    for fixed in &p.ips {
        let Some(subnet) = all.subnets.get(&fixed.subnet) else { continue };
        if !visibility.owns(&subnet.project) && !subnet.ranges.iter().any(|range| range.has(fixed.address)) {
            let message = format!(
                "Port {} has an address outside the allocation pools of subnet {}, which is another project's",
                p.id, subnet.id
            );
            return Err(bad_of("router", message));
        }
    }

    Ok(())
}

/// `PUT /v2.0/routers/{id}/add_router_interface`.
pub fn add_interface(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: api::InterfaceRequest,
) -> Result<Success<api::Interface>, Halt> {
    Ok(Success::new(attach(ctx, &mut state.network, &Visibility::of(ctx), ctx.param("id"), &body)?))
}

pub fn attach(
    ctx: &Ctx<'_>,
    all: &mut Tables,
    visibility: &Visibility,
    id: &str,
    named: &api::InterfaceRequest,
) -> Result<api::Interface, Fault> {
    let r = find(all, visibility, id)?.to_change(ctx, rule::ADD_ROUTER_INTERFACE)?;
    let port = match (named.subnet_id.as_deref(), named.port_id.as_deref()) {
        (Some(_), Some(_)) => {
            return Err(bad_of("router", "Cannot specify both subnet-id and port-id"));
        }
        (None, None) => return Err(bad_of("router", "Either subnet_id or port_id must be specified")),
        (None, Some(id)) => {
            let mut p = ports::find(all, visibility, id)?.to_change(ctx, rule::UPDATE_PORT)?;
            if !p.device.is_empty() {
                let message = format!(
                    "Unable to complete operation on port {} for network {}. Port already has an attached device {}.",
                    p.id, p.network, p.device
                );
                return Err(fault(409, "PortInUse", message));
            }

            dependents::check_not_retired(all, id)?;
            ports::check_no_trunk(&p)?;
            if p.ips.is_empty() {
                return Err(bad_of("router", "Router port must have at least one fixed IP"));
            }

            for s in p.ips.iter().filter_map(|f| all.subnets.get(&f.subnet)) {
                check_overlap(all, &r, s)?;
            }
            check_in_pools(all, visibility, &p)?;

            p.device = r.id.clone();
            p.owner = INTERFACE.to_owned();
            if p.qos_policy.is_some() {
                return Err(input::absent("QoS on the ports of routers"));
            }

            // A router masquerades by this address, so a group with it would let in all that is behind it.
            p.groups.clear();
            p.pairs.clear();
            p.security = false;
            p
        }
        (Some(id), None) => {
            let s = subnets::find(all, visibility, id)?;

            // The interface takes the gateway's address, so sharing a network with everybody is not enough.
            let is_invited = crate::sharing::is_shared_by_name(all, &s.network, visibility.project());
            if !visibility.owns(&s.project) && !is_invited {
                let message =
                    format!("Cannot add interface to router: subnet {id} belongs to another project");
                return Err(bad_of("router", message));
            }
            let Some(gateway) = s.gateway else {
                return Err(bad_of("router", "Subnet for router interface must have a gateway IP"));
            };

            check_overlap(all, &r, s)?;
            let ip_request = IpRequest { subnet: Some(s.id.clone()), address: Some(gateway) };

            // (IPv6 subnets of one network share a port, and with it the MAC that is announced.)
            let shared = interfaces(all, &r.id).find(|p| {
                let is_v6 = p.ips.iter().all(|f| f.address.is_ipv6());
                s.is_v6() && is_v6 && p.network == s.network
            });
            let shared = shared.map(Owned::for_cloud);
            if shared.is_none() {
                quotas::check(all, &r.project, "port", 1)?;
            }

            let mut p =
                shared.unwrap_or_else(|| ports::new(ctx, all, &r.project, &s.network, INTERFACE, &r.id));
            let to = IpOwner { network: &s.network, owner: INTERFACE, mac: &p.mac, has: &[] };
            let mut new = allocate(ctx, all, to, Some(&[ip_request]))?;
            p.ips.append(&mut new);
            p
        }
    };

    let mut port = port;
    port.host.clone_from(&r.host);
    port.meta.touch(ctx.now);
    all.ports.put(port.duplicate());
    let r = keep(ctx, all, r);
    Ok(interface(&r, &port))
}

/// `PUT /v2.0/routers/{id}/remove_router_interface`.
pub fn remove_interface(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: api::InterfaceRequest,
) -> Result<Success<api::Interface>, Halt> {
    Ok(Success::new(detach(ctx, &mut state.network, &Visibility::of(ctx), ctx.param("id"), &body)?))
}

pub fn detach(
    ctx: &Ctx<'_>,
    all: &mut Tables,
    visibility: &Visibility,
    id: &str,
    named: &api::InterfaceRequest,
) -> Result<api::Interface, Fault> {
    let r = find(all, visibility, id)?.to_change(ctx, rule::REMOVE_ROUTER_INTERFACE)?;
    let subnet = named.subnet_id.as_deref();
    let port = named.port_id.as_deref();
    let has = |p: &&Port| {
        subnet.is_none_or(|s| p.ips.iter().any(|f| f.subnet == s)) && port.is_none_or(|id| p.id == id)
    };

    let found = match (port, subnet) {
        (None, None) => return Err(bad_of("router", "Either subnet_id or port_id must be specified")),
        _ => interfaces(all, &r.id).find(has).map(Owned::for_cloud),
    };
    let Some(mut p) = found else {
        let (kind, message) = match (port, subnet) {
            (Some(id), _) => (
                "RouterInterfaceNotFound",
                format!("Router {} does not have an interface with id {id}", r.id),
            ),
            (_, id) => (
                "RouterInterfaceNotFoundForSubnet",
                format!("Router {} has no interface on subnet {}", r.id, id.unwrap_or_default()),
            ),
        };
        return Err(fault(404, kind, message));
    };

    let goes: Vec<&Subnet> = p
        .ips
        .iter()
        .filter(|f| port.is_some() || subnet == Some(&*f.subnet))
        .filter_map(|f| all.subnets.get(&f.subnet))
        .collect();

    for s in &goes {
        if floating_targets(all, &r.id).any(|address| s.cidr.contains(&address)) {
            let message = format!(
                "Router interface for subnet {} on router {} cannot be deleted, as it is required by one or more floating IPs.",
                s.id, r.id
            );
            return Err(fault(409, "RouterInterfaceInUseByFloatingIP", message));
        }

        if r.routes.iter().any(|w| s.cidr.contains(&w.nexthop)) {
            let message = format!(
                "Router interface for subnet {} on router {} cannot be deleted, as it is required by one or more routes.",
                s.id, r.id
            );
            return Err(fault(409, "RouterInterfaceInUseByRoute", message));
        }
    }

    let mut gone = p.duplicate();
    gone.ips.retain(|f| goes.iter().any(|s| s.id == f.subnet));
    p.ips.retain(|f| goes.iter().all(|s| s.id != f.subnet));

    if p.ips.is_empty() {
        ports::remove(all, p);
    } else {
        p.meta.touch(ctx.now);
        all.ports.put(p);
    }

    let r = keep(ctx, all, r);
    Ok(interface(&r, &gone))
}

/// `PUT /v2.0/routers/{id}/add_extraroutes`.
pub fn add_routes(ctx: &Ctx<'_>, state: &mut State, body: Update<api::ExtraRoutes>) -> Shown<api::Router> {
    change_routes(ctx, state, rule::ADD_EXTRAROUTES, body.0, |have, routes| {
        have.retain(|w| !routes.contains(w));
        have.extend(routes);
    })
}

/// `PUT /v2.0/routers/{id}/remove_extraroutes`.
pub fn remove_routes(ctx: &Ctx<'_>, state: &mut State, body: Update<api::ExtraRoutes>) -> Shown<api::Router> {
    change_routes(ctx, state, rule::REMOVE_EXTRAROUTES, body.0, |have, routes| {
        have.retain(|w| !routes.contains(w))
    })
}

fn change_routes(
    ctx: &Ctx<'_>,
    state: &mut State,
    rule: Rule,
    new: api::ExtraRoutes,
    change: fn(&mut Vec<StaticRoute>, Vec<StaticRoute>),
) -> Shown<api::Router> {
    let all = &mut state.network;
    let visibility = Visibility::of(ctx);
    let mut r = find(all, &visibility, ctx.param("id"))?.to_change(ctx, rule)?;
    let routes = subnets::parse_routes("routes", new.routes)?;
    let mut all_routes = r.routes.clone();
    change(&mut all_routes, routes);

    // An import or release 0.3 may have left more than a router can get.
    if all_routes.len() > r.routes.len() {
        check_extra_routes(all, &r, &all_routes)?;
    }

    r.routes = all_routes;
    let r = keep(ctx, all, r);
    Ok(Success::new(json(all, &visibility, &r)))
}
