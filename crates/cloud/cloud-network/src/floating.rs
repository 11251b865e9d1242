//! Floating addresses: an address of an external network that leads to a port behind a router.

use crate::addresses::is_taken;
use crate::input::{self, bad_of, fault};
use crate::lists::{self, Listing, Shown};
use crate::ports::{self, IpOwner, IpRequest, allocate};
use crate::standard::{Creation, create_all, standard};
use crate::visibility::Visibility;
use crate::{dns, forwarding, networks, policy as rule, quotas};
use cloud_api::network::ports::Status;
use cloud_api::network::{Create, Resource, Update, floating as api};
use cloud_api::{Json, NoContent, Success};
use cloud_route::Deferred;
use cloud_state::network::{
    Floating, FloatingBy, FloatingName, ForwardingsBy, INTERFACE, Meta, Port, PortsBy, SubnetsBy, Tables,
    Target,
};
use cloud_state::table::Row;
use cloud_state::{Ctx, Halt, State, ToChange};
use core::net::IpAddr;
use http_core::Fault;

const OWNER: &str = "network:floatingip";
/// The kind of fault for a port whose subnet has no router to the external network.
pub const UNREACHABLE: &str = "ExternalGatewayForFloatingIPNotFound";
/// With the last dot.
const FQDN_MAX: usize = 254;

pub fn find<'s>(all: &'s Tables, visibility: &Visibility, id: &str) -> Result<&'s Floating, Fault> {
    let found = all.floating.get(id).filter(|f| visibility.floating(f));
    found.ok_or_else(|| fault(404, "FloatingIPNotFound", format!("Floating IP {id} could not be found")))
}

/// The router that has the address, while it leads to a port or has forwardings.
pub fn router<'t>(all: &'t Tables, f: &'t Floating) -> Option<&'t str> {
    let forwarding = || all.forwardings.by(ForwardingsBy::Floating(&f.id)).next().map(|first| &first.router);
    f.target.as_ref().map(|t| &t.router).or_else(forwarding).map(String::as_str)
}

fn json(all: &Tables, f: &Floating) -> Json {
    let port = f.target.as_ref().and_then(|t| all.ports.get(&t.port));
    let details = port.map(|p| api::PortDetails {
        name: p.name.clone(),
        network_id: p.network.as_str().into(),
        mac_address: p.mac.clone(),
        admin_state_up: p.up,
        status: ports::status(all, p),
        device_id: p.device.clone(),
        device_owner: p.owner.clone(),
    });

    let router = router(all, f);
    let forwardings: Vec<Json> =
        all.forwardings.by(ForwardingsBy::Floating(&f.id)).map(forwarding::json).collect();

    let placed = router.and_then(|r| all.routers.get(r)).filter(|r| r.up && !r.host.is_empty());
    let is_up = placed.is_some_and(|r| crate::faults::reason(all, &r.host, &r.id).is_none());
    let name = all.floating_names.get(&f.id);
    api::FloatingIp {
        id: f.id.as_str().into(),
        floating_ip_address: f.address,
        floating_network_id: f.network.as_str().into(),
        router_id: router.map(Into::into),
        port_id: f.target.as_ref().map(|t| t.port.as_str().into()),
        fixed_ip_address: f.target.as_ref().map(|t| t.fixed),
        status: if is_up { Status::Active } else { Status::Down },
        qos_policy_id: (),
        port_details: details,
        port_forwardings: forwardings,
        dns_name: name.map(|name| name.dns_name.clone()).unwrap_or_default(),
        dns_domain: name.map(|name| name.dns_domain.clone()).unwrap_or_default(),
        standard: standard(&f.meta, &f.project),
    }
    .json()
}

/// `GET /v2.0/floatingips`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Listing<api::FloatingIp> {
    let all = &state.network;
    let visibility = Visibility::of(ctx);
    let rows = visibility.select(&all.floating, [FloatingBy::Project(visibility.project())]);
    lists::of_rows(ctx, &["subnet_id"], &rows, |f| visibility.floating(f).then(|| json(all, f)))
}

/// `GET /v2.0/floatingips/{id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Shown<api::FloatingIp> {
    let all = &state.network;
    lists::show(ctx, json(all, find(all, &Visibility::of(ctx), ctx.param("id"))?))
}

/// The port that an address shall lead to, and the route there.
pub fn target(
    all: &Tables,
    visibility: &Visibility,
    of: &Floating,
    port: &str,
    fixed: Option<IpAddr>,
) -> Result<Target, Fault> {
    let port = ports::find(all, visibility, port)?;
    if port.project != of.project && !visibility.is_admin {
        let message = format!(
            "Port {} is associated with a different tenant than Floating IP {} and therefore cannot be bound.",
            port.id, of.id
        );
        return Err(bad_of("floatingip", message));
    }

    let has = port.ips.iter().filter(|f| f.address.is_ipv4() && fixed.is_none_or(|a| a == f.address));
    let has: Vec<_> = has.collect();
    let ip = match has[..] {
        [one] => one,
        [] => {
            let what = fixed.map_or("any fixed IPv4 address".to_owned(), |a| format!("fixed ip {a}"));
            return Err(bad_of("floatingip", format!("Port {} does not have {what}.", port.id)));
        }
        _ => {
            let message = format!(
                "Port {} has multiple fixed IPv4 addresses.  Must provide a specific IPv4 address when assigning a floating IP",
                port.id
            );
            return Err(bad_of("floatingip", message));
        }
    };

    let others =
        all.floating.by(FloatingBy::Port(&port.id)).filter(|o| o.id != of.id && o.network == of.network);
    if others.filter_map(|o| o.target.as_ref()).any(|t| t.fixed == ip.address) {
        let message = format!(
            "Cannot associate floating IP {} ({}) with port {} using fixed IP {}, as that fixed IP already has a floating IP on external network {}.",
            of.address, of.id, port.id, ip.address, of.network
        );
        return Err(fault(409, "FloatingIPPortAlreadyAssociated", message));
    }

    let interfaces = all.ports.by(PortsBy::Subnet(&ip.subnet)).filter(|p| p.owner == INTERFACE);
    let leads_out = |id: &str| {
        all.routers.get(id).and_then(|r| r.gateway.as_ref()).is_some_and(|g| g.network == of.network)
    };

    // Guests answer through their gateway, so of several routers it must be that one.
    let gateway = all.subnets.get(&ip.subnet).and_then(|subnet| subnet.gateway);
    let is_gateway = |p: &Port| p.ips.iter().any(|f| Some(f.address) == gateway);
    let interface = interfaces.filter(|p| leads_out(&p.device)).min_by_key(|p| !is_gateway(p));
    let router = interface.map(|p| p.device.clone());
    let router = router.ok_or_else(|| {
        let message = format!(
            "External network {} is not reachable from subnet {}.  Therefore, cannot associate Port {} with a Floating IP.",
            of.network, ip.subnet, port.id
        );
        fault(404, UNREACHABLE, message)
    })?;
    Ok(Target { port: port.id.clone(), fixed: ip.address, router })
}

fn set_target(
    all: &Tables,
    visibility: &Visibility,
    of: &mut Floating,
    new: &api::FloatingIpSettings,
) -> Result<(), Fault> {
    let port = new.port_id.as_ref().and_then(Option::as_deref);
    if matches!(new.qos_policy_id, Some(Some(_))) {
        return Err(input::absent("QoS on floating IPs"));
    }

    of.target = match (port, new.fixed_ip_address.flatten()) {
        (None, Some(_)) => {
            return Err(bad_of("floatingip", "fixed_ip_address cannot be specified without a port_id"));
        }
        // (Stock takes an update without a port as one that takes the port away.)
        (None, None) => None,
        (Some(port), fixed) => Some(target(all, visibility, of, port, fixed)?),
    };

    if port.is_some() && all.forwardings.totals(ForwardingsBy::Floating(&of.id)).count > 0 {
        let message = format!("Floating IP {} in use by Port Forwarding resources.", of.id);
        return Err(fault(409, "FipInUseByPortForwarding", message));
    }
    Ok(())
}

/// Stores the name of a new floating IP, for an external DNS.
pub fn set_name(ctx: &Ctx<'_>, state: &mut State, id: &str, name: &str, domain: &str) -> Result<(), Fault> {
    let dns_name = dns::parse_relative_name(name)?;
    let dns_domain = dns::parse_domain(domain)?;
    if dns_name.is_empty() && dns_domain.is_empty() {
        return Ok(());
    }

    // Half a name could never be published. Without Designate, another tool may know the other half.
    if ctx.local.options.designate.is_some() && (dns_name.is_empty() || dns_domain.is_empty()) {
        return Err(bad_of("floatingip", "dns_name and dns_domain can only be specified together"));
    }
    if dns_name.len() + 1 + dns_domain.len() > FQDN_MAX {
        return Err(bad_of("floatingip", format!("dns_name and dns_domain exceed {FQDN_MAX} characters")));
    }

    state.check_level(FloatingName::SINCE, "DNS names of floating IPs")?;
    state.network.floating_names.put(FloatingName { floating: id.to_owned(), dns_name, dns_domain });
    Ok(())
}

/// `POST /v2.0/floatingips`.
pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: Create<api::NewFloatingIp>,
) -> Creation<api::FloatingIp> {
    let visibility = Visibility::of(ctx);
    create_all(body, |new| {
        let requested = new.floating_ip_address;
        visibility.only_admin("create_floatingip", &[("floating_ip_address", requested.is_some())])?;
        let id = ctx.new_uuid();
        let dns_name = new.dns_name.as_deref().unwrap_or_default();
        set_name(ctx, state, &id, dns_name, new.dns_domain.as_deref().unwrap_or_default())?;

        let all = &mut state.network;
        let project = input::project(ctx, &new.owner)?;
        quotas::check(all, &project, "floatingip", 1)?;
        let network = networks::find(all, &visibility, &new.floating_network_id)?;
        if !visibility.has_as_external(all, network) {
            let message = format!("Network {} is not a valid external network.", network.id);
            return Err(bad_of("floatingip", message));
        }
        let network = network.id.clone();
        let mut holder = ports::new(ctx, all, "", &network, OWNER, &id);
        if let Some(a) = requested.filter(|a| is_taken(all, &network, *a)) {
            let message =
                format!("Unable to complete operation for network {network}. The IP address {a} is in use.");
            return Err(fault(409, "IpAddressInUse", message));
        }
        let v4 = all.subnets.by(SubnetsBy::Network(&network)).filter(|s| !s.is_v6()).map(|s| s.id.clone());
        // (The first subnet that has an address left.)
        let ip_requests: Vec<IpRequest> = match (new.subnet_id, requested) {
            (None, None) => v4.map(|s| IpRequest { subnet: Some(s), address: None }).collect(),
            (subnet, address) => vec![IpRequest { subnet, address }],
        };
        let to = IpOwner { network: &network, owner: OWNER, mac: &holder.mac, has: &[] };
        let mut result =
            Err(bad_of("floatingip", format!("Network {network} does not contain any IPv4 subnet")));
        for ip_request in ip_requests {
            result = allocate(ctx, all, to, Some(&[ip_request]));
            if result.is_ok() {
                break;
            }
        }
        holder.ips = result?;
        let Some(address) = holder.ips.iter().map(|f| f.address).find(IpAddr::is_ipv4) else {
            return Err(bad_of("floatingip", "A floating IP is an IPv4 address"));
        };
        holder.ips.retain(|f| f.address == address);
        let meta = Meta::new(
            ctx.now,
            new.settings.description.as_ref().and_then(Option::as_deref).unwrap_or_default(),
        );
        let mut made =
            Floating { id, project, network, address, holder: holder.id.clone(), target: None, meta };
        set_target(all, &visibility, &mut made, &new.settings)?;
        all.ports.put(holder);
        let rendered = json(all, &made);
        all.floating.put(made);
        Ok(rendered)
    })
}

/// `PUT /v2.0/floatingips/{id}`.
pub fn update(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: Deferred<Update<api::FloatingIpSettings>>,
) -> Shown<api::FloatingIp> {
    let all = &mut state.network;
    let visibility = Visibility::of(ctx);
    let mut of = find(all, &visibility, ctx.param("id"))?.to_change(ctx, rule::UPDATE_FLOATINGIP)?;
    let Update(new) = body.0?;
    let has_more = new.port_id.is_some() || new.fixed_ip_address.is_some() || new.qos_policy_id.is_some();
    if has_more || new.description.is_none() {
        set_target(all, &visibility, &mut of, &new)?;
    }

    of.meta.description = new.description.flatten().unwrap_or(of.meta.description);
    of.meta.touch(ctx.now);
    let value = json(all, &of);
    all.floating.put(of);
    Ok(Success::new(value))
}

/// `DELETE /v2.0/floatingips/{id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let all = &mut state.network;
    let of = find(all, &Visibility::of(ctx), ctx.param("id"))?.to_change(ctx, rule::DELETE_FLOATINGIP)?;
    remove(all, of);
    Ok(NoContent::EMPTY)
}

/// Removes an address with its forwardings.
pub fn remove(all: &mut Tables, f: Floating) {
    all.forwardings.remove_by(ForwardingsBy::Floating(&f.id));

    all.floating_names.remove(&f.id);
    ports::remove_for_cloud(all, &f.holder);
    all.floating.delete(f);
}
