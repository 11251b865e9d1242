//! The deletion of a network, and of what goes with it.

use crate::input::fault;
use crate::networks::find;
use crate::visibility::Visibility;
use crate::{floating, policy as rule, ports, sharing};
use cloud_api::NoContent;
use cloud_state::network::{PortsBy, SubnetsBy, Tables};
use cloud_state::{Ctx, Halt, Owned, State, ToChange};
use http_core::Fault;

/// `DELETE /v2.0/networks/{id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    remove(ctx, &mut state.network, ctx.param("id"))?;
    Ok(NoContent::EMPTY)
}

/// Removes a network with its subnets, its unused floating addresses, and the ports of DHCP servers.
pub fn remove(ctx: &Ctx<'_>, all: &mut Tables, id: &str) -> Result<(), Fault> {
    let network = find(all, &Visibility::of(ctx), id)?.to_change(ctx, rule::DELETE_NETWORK)?;
    let own: Vec<_> =
        all.ports.by(PortsBy::Network(id)).filter(|p| p.is_own()).map(Owned::for_cloud).collect();
    for port in own {
        match all.floating.get(&port.device).filter(|f| f.holder == port.id).map(Owned::for_cloud) {
            Some(f) if floating::router(all, &f).is_none() => floating::remove(all, f),
            None if port.owner == ports::DHCP => ports::remove(all, port),
            _ => {}
        }
    }

    let ports: Vec<&str> = all.ports.by(PortsBy::Network(id)).map(|p| p.id.as_str()).collect();
    if !ports.is_empty() {
        let message = format!(
            "Unable to complete operation on network {id}. There are one or more ports still in use on the network, id for these ports is: {}.",
            ports.join(",")
        );
        return Err(fault(409, "NetworkInUse", message));
    }

    all.subnets.remove_by_for_cloud(SubnetsBy::Network(id));

    sharing::forget(all, id);
    if all.topologies.get(&network.project).is_some_and(|topology| topology.network == id) {
        all.topologies.remove(&network.project);
    }
    all.networks.delete(network);

    Ok(())
}
