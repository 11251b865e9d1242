//! [`commit`]: the end of each change. It checks the balancer as a whole, so no order of calls leads to
//! one that a host cannot run.

use crate::files;
use crate::kind::{children, find, invalid, missing, parts, pools_of};
use cloud_network::balancer_ports;
use cloud_state::balancer::{Balancer, Listener, Member, Placement, Resource, Tables};
use cloud_state::network::Subnet;
use cloud_state::{Ctx, Owned, State};
use hostnet_core::balancer::settings::Protocol::{Http, Https, Proxy, ProxyV2, Tcp, TerminatedHttps, Udp};
use http_core::Fault;
use std::collections::BTreeSet;

/// Members of one balancer, counted once for each listener that leads to them.
const PATHS_MAX: usize = 5000;
/// Its interfaces.
const SUBNETS_MAX: usize = 8;

fn check(all: &Tables, balancer: &Resource<Balancer>) -> Result<(), Fault> {
    let mut ports = BTreeSet::new();
    let mut paths = 0;
    for row in parts::<Listener>(all, &balancer.id) {
        let listener = &row.settings;
        if !ports.insert((listener.transport(), listener.port)) {
            let transport = listener.transport().to_uppercase();
            let port = listener.port;
            return Err(Fault::conflict(format!(
                "Another listener is already using {transport} port {port}."
            )));
        }

        if listener
            .allowed_cidrs
            .iter()
            .any(|net| net.addr().is_ipv6() != balancer.settings.address.is_ipv6())
        {
            return Err(invalid("allowed_cidrs must have the IP version of the load balancer's address."));
        }

        for pool in pools_of(all, row) {
            let pair = (listener.protocol, pool.settings.protocol);
            if !matches!(
                pair,
                (Udp, Udp)
                    | (Tcp | Http | TerminatedHttps, Http)
                    | (Tcp | Https, Tcp | Https)
                    | (Tcp | Http | Https | TerminatedHttps, Proxy | ProxyV2)
            ) {
                let listener = pair.0.word();
                let pool = pair.1.word();
                return Err(invalid(format!(
                    "The pool protocol {pool} does not go with the listener's, {listener}."
                )));
            }

            paths += children::<Member>(all, &pool.id).count();
        }
    }

    if paths > PATHS_MAX {
        return Err(invalid(format!("The listeners lead to more than {PATHS_MAX} members in all.")));
    }

    Ok(())
}

fn subnets<'s>(state: &'s State, port: &str) -> impl Iterator<Item = &'s Subnet> + use<'s> {
    let ips = state.network.ports.get(port).into_iter().flat_map(|port| &port.ips);
    ips.filter_map(|fixed| state.network.subnets.get(&fixed.subnet))
}

/// Gives a balancer a port in each subnet that a member names, and in no other.
fn connect(
    ctx: &Ctx<'_>,
    state: &mut State,
    of: &Resource<Balancer>,
    placement: &mut Placement,
) -> Result<(), Fault> {
    let ports = &mut placement.ports;
    let mut desired: BTreeSet<String> =
        parts::<Member>(&state.balancer, &of.id).filter_map(|m| m.settings.subnet.clone()).collect();
    for port in std::mem::take(ports) {
        let used = subnets(state, &port).filter(|subnet| desired.remove(&subnet.id)).count();
        if used > 0 || port == of.settings.port {
            ports.push(port);
        } else {
            balancer_ports::release(ctx, state, &port, false, placement.revision);
        }
    }

    if ports.len() + desired.len() > SUBNETS_MAX {
        return Err(invalid(format!("A load balancer is in at most {SUBNETS_MAX} subnets.")));
    }

    for id in desired {
        let new = balancer_ports::find_subnet(ctx, state, (None, Some(&id)), None)?;
        let overlaps = |old: &&Subnet| old.cidr.contains(&new.cidr) || new.cidr.contains(&old.cidr);
        if let Some(old) = ports.iter().flat_map(|port| subnets(state, port)).find(overlaps) {
            return Err(invalid(format!("Subnet {id} overlaps the load balancer's subnet {}.", old.id)));
        }
        let network = new.network.clone();
        ports.push(balancer_ports::create(ctx, state, (&of.project, &of.id), (&network, &id), None)?.id);
    }

    Ok(())
}

/// Checks a balancer that has changed, and hands its next revision to a host.
pub fn commit(ctx: &Ctx<'_>, state: &mut State, id: &str) -> Result<(), Fault> {
    let balancer = find::<Balancer>(state, id)?.for_cloud();
    check(&state.balancer, &balancer)?;
    files::settle(&mut state.balancer, id)?;

    let old = state.balancer.placements.get(id).cloned().ok_or_else(|| missing::<Balancer>(id))?;
    let mut new = Placement { revision: old.revision + 1, ..old };
    connect(ctx, state, &balancer, &mut new)?;
    state.balancer.placements.put(new.clone());
    cloud_network::schedule_balancer(state, new);
    Ok(())
}
