//! Keeps the addresses that a router gives up from others, until its host has removed them.
//!
//! A router's namespace outlives the agent. Many requests take an address from a router or give one to a
//! port, so this looks at the tables before and after each.

use crate::floating;
use crate::input::fault;
use cloud_state::feed::Topic;
use cloud_state::network::{FormerAddress, FormerAddressesBy, Port, Router, Tables};
use cloud_state::table::Row;
use cloud_state::{Halt, State, Timestamp};
use core::net::IpAddr;
use std::time::Duration;

/// A host whose agent works confirms sooner. Until then a request for the address waits.
const CONFIRMATION: Duration = Duration::from_secs(10);

/// The series of the numbers that hosts confirm.
pub(crate) const SERIES: &str = "router withdrawal";

fn router_of<'t>(all: &'t Tables, port: &Port) -> Option<&'t Router> {
    all.routers.get(&port.device).filter(|_| port.is_own())
}

/// The addresses of a port that the same port of the same device lacks in the other tables.
fn addresses_not_in<'p>(port: &'p Port, other: &'p Tables) -> impl Iterator<Item = IpAddr> + 'p {
    let same = other.ports.get(&port.id).filter(|same| same.device == port.device);
    let has = move |address: &IpAddr| same.is_some_and(|same| same.ips.iter().any(|f| f.address == *address));
    port.ips.iter().map(|fixed| fixed.address).filter(move |address| !has(address))
}

/// What routers have lost: each network and address, with the router as it was.
fn lost<'t>(before: &'t Tables, after: &Tables) -> Vec<(&'t String, IpAddr, &'t Router)> {
    let mut lost = Vec::new();
    for port in after.ports.changed_keys().filter_map(|id| before.ports.get(id)) {
        if let Some(router) = router_of(before, port) {
            lost.extend(addresses_not_in(port, after).map(|address| (&port.network, address, router)));
        }
    }

    let forwardings = after.forwardings.changed_keys().filter_map(|id| before.forwardings.get(id));
    let forwarded = forwardings.filter_map(|forwarding| before.floating.get(&forwarding.floating));
    for old in after.floating.changed_keys().filter_map(|id| before.floating.get(id)).chain(forwarded) {
        let Some(router) = floating::router(before, old).and_then(|id| before.routers.get(id)) else {
            continue;
        };
        if after.floating.get(&old.id).and_then(|new| floating::router(after, new))
            != Some(router.id.as_str())
        {
            lost.push((&old.network, old.address, router));
        }
    }

    lost
}

/// Holds up a change that gives a port an address at which a host may still answer.
fn check_new_holders(before: &Tables, after: &Tables, now: Timestamp) -> Result<(), Halt> {
    for port in after.ports.changed_keys().filter_map(|id| after.ports.get(id)) {
        // A host applies its plan whole, so one of its routers can follow another.
        let own_host = router_of(after, port).map(|router| &router.host);
        for address in addresses_not_in(port, before) {
            let mut rows = before.former_addresses.by(FormerAddressesBy::Ip(&port.network, address));
            let Some(former) = rows.find(|former| Some(&former.host) != own_host) else { continue };
            if now.since(former.since) < CONFIRMATION {
                return Err(Halt::Pending(Topic::Host(&former.host).id()));
            }

            let message = format!(
                "The IP address {address} is in use until the host of its former router has removed it. That \
                 host does not answer."
            );
            return Err(fault(409, "IpAddressInUse", message).into());
        }
    }

    Ok(())
}

/// Follows a user's change. With an error, none of that change may be kept.
pub fn reserve_former_addresses(before: &State, after: &mut State, now: Timestamp) -> Result<(), Halt> {
    if after.level() < FormerAddress::SINCE {
        return Ok(());
    }
    if !before.network.former_addresses.is_empty() {
        check_new_holders(&before.network, &after.network, now)?;
    }

    for (network, address, router) in lost(&before.network, &after.network) {
        if after.network.hosts.get(&router.host).is_some() {
            let number = after.compute.number(SERIES);
            let host = router.host.clone();
            let former = FormerAddress { network: network.clone(), address, host, number, since: now };
            after.network.former_addresses.put(former);
        }
    }

    let all = &mut after.network;
    let deleted = all.networks.changed_keys().filter(|id| all.networks.get(id).is_none());
    for network in deleted.map(str::to_owned).collect::<Vec<_>>() {
        all.former_addresses.remove_by(FormerAddressesBy::Network(&network));
    }

    Ok(())
}

/// The number by which a host confirms that it has removed all its former addresses.
pub(crate) fn last_number(all: &Tables, host: &str) -> Option<u32> {
    all.former_addresses.by(FormerAddressesBy::Host(host)).map(|former| former.number).max()
}

/// A host has applied the plan that came with this number.
pub(crate) fn release(all: &mut Tables, host: &str, confirmed: u32) {
    let rows = all.former_addresses.by(FormerAddressesBy::Host(host));
    for key in rows.filter(|former| former.number <= confirmed).map(Row::key).collect::<Vec<_>>() {
        all.former_addresses.remove(&key);
    }
}
