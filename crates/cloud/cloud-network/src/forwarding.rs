//! Port forwarding: single TCP and UDP ports of a floating address lead to guests behind one router.

use crate::floating;
use crate::input::{bad_of, fault, required};
use crate::lists;
use crate::policy as rule;
use crate::visibility::Visibility;
use cloud_api::network::forwarding as api;
use cloud_api::network::{One, Page, Resource};
use cloud_api::{Created, Json, NoContent, Success};
use cloud_state::network::{Floating, FloatingBy, ForwardingsBy, PortForwarding, Tables, Target};
use cloud_state::{Ctx, Halt, State, ToChange};
use core::net::{IpAddr, SocketAddrV4};
use http_core::Fault;
use levels::CloudLevel;

/// Forwardings of one floating address.
const FORWARDINGS_MAX: usize = 100;

pub fn json(f: &PortForwarding) -> Json {
    api::PortForwarding {
        id: f.id.clone(),
        protocol: if f.is_udp { api::Protocol::Udp } else { api::Protocol::Tcp },
        external_port: f.external.port(),
        internal_port: f.internal.port(),
        internal_port_id: f.port.clone(),
        internal_ip_address: f.internal.ip().to_string(),
        description: f.description.clone(),
    }
    .json()
}

fn parent<'t>(ctx: &Ctx<'_>, all: &'t Tables) -> Result<&'t Floating, Fault> {
    floating::find(all, &Visibility::of(ctx), ctx.param("id"))
}

fn find<'t>(ctx: &Ctx<'_>, all: &'t Tables) -> Result<&'t PortForwarding, Fault> {
    let parent = parent(ctx, all)?;
    let id = ctx.param("forwarding_id");
    let found = all.forwardings.get(id).filter(|f| f.floating == parent.id);
    found.ok_or_else(|| {
        fault(404, "PortForwardingNotFound", format!("Port Forwarding {id} could not be found."))
    })
}

fn refused(message: impl AsRef<str>) -> Fault {
    bad_of("port_forwarding", message)
}

/// Refuses a forwarding that does not go with the others.
fn check_conflicts(all: &Tables, new: &PortForwarding) -> Result<(), Fault> {
    let others = |key| all.forwardings.by(key).filter(|other| other.id != new.id);
    let siblings: Vec<&PortForwarding> = others(ForwardingsBy::Floating(&new.floating)).collect();
    if siblings.len() >= FORWARDINGS_MAX {
        let message = format!("A floating IP has at most {FORWARDINGS_MAX} port forwardings.");
        return Err(fault(409, "OverQuota", message));
    }

    if let Some(other) = siblings.iter().find(|other| other.router != new.router) {
        return Err(refused(format!(
            "The Floating IP {} had been set on router {}, the internal Neutron port {} can not reach it",
            new.floating, other.router, new.port
        )));
    }

    let same_external = siblings.into_iter().filter(|other| other.external == new.external);
    let same_internal = others(ForwardingsBy::Port(&new.port)).filter(|other| other.internal == new.internal);
    match same_external.chain(same_internal).find(|other| other.is_udp == new.is_udp) {
        Some(other) => Err(refused(format!(
            "A duplicate port forwarding entry with same attributes already exists: {}",
            other.id
        ))),
        None => Ok(()),
    }
}

fn new_target(
    ctx: &Ctx<'_>,
    all: &Tables,
    parent: &Floating,
    port: &str,
    address: Option<IpAddr>,
) -> Result<Target, Fault> {
    // The port's lack of a router is 404 for a floating IP, and 400 for a forwarding.
    let is_unreachable = |fault: &Fault| fault.kind == floating::UNREACHABLE;
    let target = floating::target(all, &Visibility::of(ctx), parent, port, address);
    let target =
        target.map_err(|fault| if is_unreachable(&fault) { refused(&fault.message) } else { fault })?;

    if let Some(other) = all.floating.by(FloatingBy::Port(port)).next() {
        let message = format!("Port {port} already has the floating IP {}.", other.address);
        return Err(fault(409, "PortHasBindingFloatingIP", message));
    }
    Ok(target)
}

/// Stores a new forwarding, or changes `old`.
fn store(
    ctx: &Ctx<'_>,
    all: &mut Tables,
    old: Option<&PortForwarding>,
    new: api::PortForwardingSettings,
) -> Result<Json, Fault> {
    let rule = if old.is_some() {
        rule::UPDATE_FLOATINGIP_PORT_FORWARDING
    } else {
        rule::CREATE_FLOATINGIP_PORT_FORWARDING
    };
    let mut parent = parent(ctx, all)?.to_change(ctx, rule)?;
    if let Some(target) = &parent.target {
        let message =
            format!("Floating IP {} is associated with port {} as a whole.", parent.id, target.port);
        return Err(fault(409, "FloatingIPPortAlreadyAssociated", message));
    }

    let port = required("internal_port_id", new.internal_port_id.or(old.map(|f| f.port.clone())))?;
    let kept = old.filter(|f| f.port == port).map(|f| Target {
        port: port.clone(),
        fixed: IpAddr::V4(*f.internal.ip()),
        router: f.router.clone(),
    });

    // A target that stays is not checked again: its port may have got a floating IP since.
    let target = match kept.filter(|kept| new.internal_ip_address.is_none_or(|address| address == kept.fixed))
    {
        Some(kept) => kept,
        None => new_target(ctx, all, &parent, &port, new.internal_ip_address)?,
    };
    let (IpAddr::V4(external), IpAddr::V4(internal)) = (parent.address, target.fixed) else {
        return Err(refused("Only IPv4 addresses have port forwardings"));
    };

    let number = |name: &str, new: Option<i64>, old: Option<SocketAddrV4>| {
        required(name, new.and_then(|n| u16::try_from(n).ok()).or(old.map(|address| address.port())))
    };
    let forwarding = PortForwarding {
        id: old.map_or_else(|| ctx.new_uuid(), |f| f.id.clone()),
        floating: parent.id.clone(),
        is_udp: new.protocol.map_or(old.is_some_and(|f| f.is_udp), |protocol| protocol == api::Protocol::Udp),
        external: SocketAddrV4::new(
            external,
            number("external_port", new.external_port, old.map(|f| f.external))?,
        ),
        port,
        internal: SocketAddrV4::new(
            internal,
            number("internal_port", new.internal_port, old.map(|f| f.internal))?,
        ),
        router: target.router,
        description: new.description.or(old.map(|f| f.description.clone())).unwrap_or_default(),
    };

    check_conflicts(all, &forwarding)?;
    let rendered = json(&forwarding);
    all.forwardings.put(forwarding);
    parent.meta.touch(ctx.now);
    all.floating.put(parent);
    Ok(rendered)
}

/// `GET /v2.0/floatingips/{id}/port_forwardings`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<Page<api::PortForwarding>>, Halt> {
    let all = &state.network;
    let items = all.forwardings.by(ForwardingsBy::Floating(&parent(ctx, all)?.id)).map(json);
    lists::of_items(ctx, &[], items)
}

/// `GET /v2.0/floatingips/{id}/port_forwardings/{forwarding_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<One<api::PortForwarding>>, Halt> {
    lists::show(ctx, json(find(ctx, &state.network)?))
}

/// `POST /v2.0/floatingips/{id}/port_forwardings`.
pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: api::SetPortForwarding,
) -> Result<Created<One<api::PortForwarding>>, Halt> {
    state.check_level(CloudLevel::V2, "port forwardings")?;
    Ok(Created::new(store(ctx, &mut state.network, None, body.port_forwarding)?))
}

/// `PUT /v2.0/floatingips/{id}/port_forwardings/{forwarding_id}`.
pub fn update(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: api::SetPortForwarding,
) -> Result<Success<One<api::PortForwarding>>, Halt> {
    let old = find(ctx, &state.network)?.clone();
    Ok(Success::new(store(ctx, &mut state.network, Some(&old), body.port_forwarding)?))
}

/// `DELETE /v2.0/floatingips/{id}/port_forwardings/{forwarding_id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let all = &mut state.network;
    let id = find(ctx, all)?.id.clone();
    let mut parent = parent(ctx, all)?.to_change(ctx, rule::DELETE_FLOATINGIP_PORT_FORWARDING)?;
    all.forwardings.remove(&id);
    parent.meta.touch(ctx.now);
    all.floating.put(parent);
    Ok(NoContent::EMPTY)
}
