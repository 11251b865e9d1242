//! The hosts of routers and load balancers. Both are an [`Appliance`]: a namespace with ports, on one host.
//!
//! An appliance stays on its host while that is silent, since the namespace outlives the agent. It moves when
//! the host is fenced or forced down. It can also be withdrawn from a host that lives, and moves when
//! that has confirmed it. So no address has two holders.

use crate::former_addresses;
use cloud_state::balancer::{Placement, PlacementsBy};
use cloud_state::compute::{Aggregate, AggregatesBy, HostFaultKind};
use cloud_state::network::{
    FormerAddressesBy, Port, PortsBy, RetiredPortsBy, Router, RoutersBy, Tables, WithdrawnRouter, Withheld,
};
use cloud_state::storage::DEFAULT_ZONE;
use cloud_state::table::Row;
use cloud_state::{Owned, State};
use std::collections::BTreeSet;

/// Something that runs on one host, with all its ports.
trait Appliance {
    fn id(&self) -> &str;

    /// Empty while no host can take it.
    fn host(&self) -> &str;

    fn ports<'t>(&self, all: &'t Tables) -> Vec<&'t Port>;

    /// True if it may run and has ports, and the host has all their physical networks.
    fn fits(&self, all: &Tables, host: &str) -> bool {
        let Some(host) = all.hosts.get(host).filter(|_| all.withheld.get(self.id()).is_none()) else {
            return false;
        };

        let ports = self.ports(all);
        !ports.is_empty()
            && (ports.iter().filter_map(|p| all.networks.get(&p.network)?.wire.physical()))
                .all(|name| host.bridges.contains_key(name))
    }

    /// The living hosts that could take it.
    fn candidates<'t>(&self, all: &'t Tables) -> impl Iterator<Item = &'t str> {
        all.hosts.iter().filter(|h| h.alive && self.fits(all, &h.name)).map(|h| h.name.as_str())
    }

    fn can_move(&self, all: &Tables) -> bool {
        self.candidates(all).any(|host| host != self.host())
    }

    /// The cheapest candidate; empty without any.
    fn choose<C: Ord>(&self, all: &Tables, cost: impl Fn(&str) -> C) -> String {
        self.candidates(all).min_by_key(|host| cost(host)).unwrap_or_default().to_owned()
    }

    fn bind_ports(&self, all: &mut Tables) {
        let ports = self.ports(all).into_iter().filter(|p| p.host != self.host());
        for port in ports.map(Owned::for_cloud).collect::<Vec<_>>() {
            all.ports.put(Port { host: self.host().to_owned(), ..port });
        }
    }
}

impl Appliance for Router {
    fn id(&self) -> &str {
        &self.id
    }

    fn host(&self) -> &str {
        &self.host
    }

    fn ports<'t>(&self, all: &'t Tables) -> Vec<&'t Port> {
        all.ports.by(PortsBy::Device(&self.id)).filter(|p| p.is_own()).collect()
    }
}

impl Appliance for Placement {
    fn id(&self) -> &str {
        &self.id
    }

    fn host(&self) -> &str {
        &self.host
    }

    fn ports<'t>(&self, all: &'t Tables) -> Vec<&'t Port> {
        self.ports.iter().filter_map(|id| all.ports.get(id)).collect()
    }
}

/// Gives a host to each router that needs one. Those of `failed` do.
pub fn schedule_routers(all: &mut Tables, failed: Option<&str>) {
    let is_idle = |r: &&Router| Some(r.host()) == failed || !r.fits(all, &r.host);
    for router in all.routers.iter().filter(is_idle).map(Owned::for_cloud).collect::<Vec<_>>() {
        let host = router.choose(all, |host| all.routers.totals(RoutersBy::Host(host)).count);
        place_router(all, router, host);
    }
}

fn place_router(all: &mut Tables, router: Router, host: String) {
    all.withdrawn_routers.remove(&router.id);
    if host != router.host {
        let router = Router { host, ..router };
        router.bind_ports(all);
        all.routers.put(router);
    }
}

/// The withdrawals that a host shall confirm, once it has applied the plan that comes with them.
pub fn router_withdrawals(state: &State, host: &str) -> BTreeSet<u32> {
    let routers = state.network.withdrawn_routers.iter().filter(|row| row.host == host);
    routers.map(|row| row.number).chain(former_addresses::last_number(&state.network, host)).collect()
}

/// A host has confirmed these withdrawals. Their routers get their next hosts, and former addresses are free.
pub fn handle_withdrawals(state: &mut State, host: &str, numbers: &BTreeSet<u32>) {
    if let Some(last) = numbers.last() {
        former_addresses::release(&mut state.network, host, *last);
    }

    let all = &state.network;
    let confirmed =
        all.withdrawn_routers.iter().filter(|row| row.host == host && numbers.contains(&row.number));
    for router in
        confirmed.filter_map(|row| all.routers.get(&row.router)).map(Owned::for_cloud).collect::<Vec<_>>()
    {
        let cost =
            |to: &str| (is_avoided(state, to), state.network.routers.totals(RoutersBy::Host(to)).count);
        let next = router.choose(&state.network, cost);
        place_router(&mut state.network, router, next);
    }
}

/// True for a host that is disabled, or is about to be fenced though it may hear the cloud.
fn is_avoided(state: &State, host: &str) -> bool {
    let all = &state.compute;
    let has_lost_storage = all.host_fault(host) == Some(HostFaultKind::NoStorage);
    all.hosts.get(host).is_some_and(|host| !host.enabled)
        || has_lost_storage && all.fences.get(host).is_some()
        || all.is_fence_awaited(host)
}

/// The availability zone of a compute host.
pub fn host_zone<'s>(state: &'s State, host: &str) -> &'s str {
    state.compute.aggregates.by(AggregatesBy::Host(host)).find_map(Aggregate::zone).unwrap_or(DEFAULT_ZONE)
}

/// Gives a host to a balancer that runs nowhere. It gets an avoided one, one outside its zone, or its last,
/// only if it must.
pub fn move_balancer(state: &mut State, old: Placement) {
    let chosen = state.balancer.zones.get(&old.id);
    let cost = |host: &str| {
        let is_outside_zone = chosen.is_some_and(|chosen| chosen.zone != host_zone(state, host));
        let load = state.balancer.placements.totals(PlacementsBy::Host(host)).count;
        (is_avoided(state, host), is_outside_zone, host == old.host, load)
    };
    let host = old.choose(&state.network, cost);

    if host != old.host || old.is_withdrawn {
        let new = Placement { host, revision: old.revision + 1, is_withdrawn: false, ..old };
        new.bind_ports(&mut state.network);
        state.balancer.placements.put(new);
    }
}

/// Has a balancer's host give it up. [`move_balancer`] follows when the host has confirmed that.
pub fn withdraw_balancer(state: &mut State, old: Placement) {
    if !old.is_withdrawn && !old.host.is_empty() {
        state.balancer.placements.put(Placement { revision: old.revision + 1, is_withdrawn: true, ..old });
    }
}

/// Sees to it that a balancer is, or will be, on a host that has its networks.
pub fn schedule_balancer(state: &mut State, placement: Placement) {
    if state.network.hosts.get(&placement.host).is_none() {
        return move_balancer(state, placement);
    }

    placement.bind_ports(&mut state.network);
    if !placement.fits(&state.network, &placement.host) {
        withdraw_balancer(state, placement);
    }
}

/// Gives a host to each appliance that needs one.
pub fn schedule(state: &mut State) {
    // A host that is fenced or removed confirms nothing any more.
    let all = &mut state.network;
    all.retired_ports.remove_all(|retired| all.hosts.get(&retired.host).is_none());
    all.former_addresses.remove_all(|former| all.hosts.get(&former.host).is_none());

    schedule_routers(&mut state.network, None);
    for placement in state.balancer.placements.iter().cloned().collect::<Vec<_>>() {
        schedule_balancer(state, placement);
    }
}

/// Keeps a router or a balancer off all hosts, or ends that. [`schedule`] must follow.
pub fn withhold(state: &mut State, id: &str, is_withheld: bool) {
    if is_withheld {
        state.network.withheld.put(Withheld { id: id.to_owned() });
    } else {
        state.network.withheld.remove(id);
    }
}

fn balancers_on(state: &State, host: &str) -> Vec<Placement> {
    state.balancer.placements.by(PlacementsBy::Host(host)).cloned().collect()
}

/// True if a router or a balancer of this host could go to another one.
pub fn can_fail_over(state: &State, host: &str) -> bool {
    let all = &state.network;
    all.routers.by(RoutersBy::Host(host)).any(|router| router.can_move(all))
        || state.balancer.placements.by(PlacementsBy::Host(host)).any(|balancer| balancer.can_move(all))
}

/// The appliances of a host that is not alive move. The caller vouches that they answer there no more.
pub fn fail_over(state: &mut State, host: &str) {
    state.network.retired_ports.remove_by(RetiredPortsBy::Host(host));
    state.network.former_addresses.remove_by(FormerAddressesBy::Host(host));
    schedule_routers(&mut state.network, Some(host));
    balancers_on(state, host).into_iter().for_each(|placement| move_balancer(state, placement));
}

/// Withdraws the balancers of an avoided host that another one can take. Returns how many are leaving,
/// and how many stay.
pub fn drain_balancers(state: &mut State, host: &str) -> [usize; 2] {
    let is_alive = state.network.hosts.get(host).is_some_and(|host| host.alive);
    let can_leave = |p: &Placement| is_alive && p.candidates(&state.network).any(|to| !is_avoided(state, to));
    let (leaving, staying): (Vec<_>, Vec<_>) = balancers_on(state, host).into_iter().partition(can_leave);
    let counts = [leaving.len(), staying.len()];
    leaving.into_iter().for_each(|placement| withdraw_balancer(state, placement));
    counts
}

/// The same for its routers. Below format level 5 they all stay.
pub fn drain_routers(state: &mut State, host: &str) -> [usize; 2] {
    let all = &state.network;
    let can_confirm = state.level() >= WithdrawnRouter::SINCE && all.hosts.get(host).is_some_and(|h| h.alive);
    let can_leave = |router: &&Router| can_confirm && router.candidates(all).any(|to| !is_avoided(state, to));
    let routers = all.routers.by(RoutersBy::Host(host));
    let leaving: Vec<String> = routers.filter(can_leave).map(|router| router.id.clone()).collect();
    let counts = [leaving.len(), all.routers.totals(RoutersBy::Host(host)).count - leaving.len()];

    for router in leaving {
        if state.network.withdrawn_routers.get(&router).is_none() {
            let number = state.compute.number(former_addresses::SERIES);
            state.network.withdrawn_routers.put(WithdrawnRouter { router, host: host.to_owned(), number });
        }
    }

    counts
}
