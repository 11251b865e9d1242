//! The ports of load balancers. That service makes and removes them in its own changes.
//!
//! They take security groups. As with Octavia's amphorae, those do not filter the listeners' traffic.

use crate::input::fault;
use crate::ports::{self, IpOwner, IpRequest, allocate};
use crate::visibility::Visibility;
use crate::{dependents, networks, policy as rule, quotas, subnets};
use cloud_state::balancer::{PORT_OWNER, PlacementsBy};
use cloud_state::network::{Port, RetiredPort, Subnet, SubnetsBy};
use cloud_state::{Ctx, Owned, State, ToChange};
use core::net::IpAddr;
use http_core::Fault;
use levels::CloudLevel;

/// The subnet of this id, or else the network's subnet for an address. IPv4 comes first.
pub fn find_subnet<'s>(
    ctx: &Ctx<'_>,
    state: &'s State,
    (network, subnet): (Option<&str>, Option<&str>),
    address: Option<IpAddr>,
) -> Result<&'s Subnet, Fault> {
    let all = &state.network;
    let visibility = Visibility::of(ctx);
    let found = match (network, subnet) {
        (_, Some(id)) => {
            Some(subnets::find(all, &visibility, id)?).filter(|s| network.is_none_or(|n| n == s.network))
        }
        (network, None) => {
            let network = networks::find(all, &visibility, network.unwrap_or_default())?;
            let fits = |s: &&Subnet| address.is_none_or(|address| s.cidr.contains(&address));
            all.subnets.by(SubnetsBy::Network(&network.id)).filter(fits).min_by_key(|s| s.is_v6())
        }
    };
    found.ok_or_else(|| Fault::bad_request("The network has no such subnet."))
}

/// Makes a balancer's port, if the caller could make one there himself.
pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    (project, balancer): (&str, &str),
    (network, subnet): (&str, &str),
    address: Option<IpAddr>,
) -> Result<Port, Fault> {
    let all = &mut state.network;
    let visibility = Visibility::of(ctx);
    let network = networks::find(all, &visibility, network)?;
    if !visibility.owns(&network.project) && !visibility.shares(all, network) {
        return Err(Fault::forbidden(format!("The project may have no ports in network {}.", network.id)));
    }

    quotas::check(all, project, "port", 1)?;
    let mut port = ports::new(ctx, all, project, &network.id, PORT_OWNER, balancer);
    port.security = network.port_security;
    port.name = format!("octavia-lb-{balancer}");

    let ip_request = [IpRequest { subnet: Some(subnet.to_owned()), address }];
    ports::check_ip_requests(all, &visibility, &port, ip_request.iter())?;
    let to = IpOwner { network: &network.id, owner: PORT_OWNER, mac: &port.mac, has: &[] };
    port.ips = allocate(ctx, all, to, Some(&ip_request))?;
    port.ips.retain(|fixed| fixed.subnet == subnet);
    all.ports.put(port.duplicate());
    Ok(port)
}

/// Gives a balancer a port that is there.
pub fn borrow(
    ctx: &Ctx<'_>,
    state: &mut State,
    (project, balancer): (&str, &str),
    id: &str,
) -> Result<Port, Fault> {
    let mut port =
        ports::find(&state.network, &Visibility::of(ctx), id)?.to_change(ctx, rule::UPDATE_PORT)?;
    if port.project != project {
        return Err(Fault::forbidden(format!("Port {id} belongs to another project.")));
    }
    if !port.device.is_empty() || !port.owner.is_empty() || !port.host.is_empty() || port.trunk.is_some() {
        return Err(Fault::conflict(format!("Port {id} is in use.")));
    }

    dependents::check_not_retired(&state.network, id)?;
    if port.qos_policy.is_some() {
        return Err(Fault::absent("QoS on the ports of load balancers"));
    }

    (port.device, port.owner, port.up) = (balancer.to_owned(), PORT_OWNER.to_owned(), true);
    port.meta.touch(ctx.now);
    state.network.ports.put(port.duplicate());
    Ok(port)
}

/// Keeps a port's addresses from others until its host has applied this revision of its balancer.
fn retire(state: &mut State, id: &str, revision: u64) {
    let Some(port) = state.network.ports.get(id) else { return };
    if state.level() < CloudLevel::V4 || state.network.hosts.get(&port.host).is_none() {
        return;
    }

    let retired = RetiredPort {
        port: port.id.clone(),
        network: port.network.clone(),
        ips: port.ips.clone(),
        balancer: port.device.clone(),
        host: port.host.clone(),
        revision,
    };
    state.network.retired_ports.put(retired);
}

/// Removes a port from a balancer, whose first revision without it is `revision`. A borrowed one is free
/// again, and filtered at least as its network says.
pub fn release(ctx: &Ctx<'_>, state: &mut State, id: &str, is_borrowed: bool, revision: u64) {
    retire(state, id, revision);

    let all = &mut state.network;
    let Some(mut port) = all.ports.get(id).filter(|_| is_borrowed).map(Owned::for_cloud) else {
        return ports::remove_for_cloud(all, id);
    };
    (port.device, port.owner, port.host) = Default::default();
    port.security |= all.networks.get(&port.network).is_none_or(|network| network.port_security);
    port.meta.touch(ctx.now);
    all.ports.put(port);
}

/// Refuses to remove a balancer's port, or to change where it is and what addresses it has.
pub(crate) fn check_change(state: &State, id: &str, new: Option<&Port>) -> Result<(), Fault> {
    let Some(balancer) = state.balancer.placements.by(PlacementsBy::Port(id)).next() else { return Ok(()) };
    let is_same = |(old, new): (&Port, &Port)| {
        (&old.mac, &old.ips, &old.device, &old.owner, &old.host, old.up)
            == (&new.mac, &new.ips, &new.device, &new.owner, &new.host, new.up)
    };
    if state.network.ports.get(id).zip(new).is_some_and(is_same) {
        return Ok(());
    }

    Err(fault(409, "ServicePortInUse", format!("Port {id} belongs to load balancer {}.", balancer.id)))
}
