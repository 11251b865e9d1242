//! What a host gets of its balancers, and what it reports of them.

use crate::files;
use crate::kind::{ResourceKind, parts as rows};
use cloud_state::balancer::{self as stored, Observed, Placement, PlacementsBy, Tables};
use cloud_state::feed::{Topic, digest};
use cloud_state::network::{Port, RetiredPort, RetiredPortsBy};
use cloud_state::{LocalState, State};
use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use host_state::sync::{Has, Part};
use hostnet_core::balancer::{Balancer, Interface, Item, Report};
use hostnet_core::plan::{Route, RouterInterface};
use ipnet::IpNet;
use std::collections::BTreeMap;

/// Characters of a fault.
const FAULT_MAX: usize = 255;

fn items<T: ResourceKind>(all: &Tables, balancer: Option<&str>) -> Vec<Item<T>> {
    let up = balancer.into_iter().flat_map(|id| rows::<T>(all, id)).filter(|row| row.is_up);
    up.map(|row| Item { id: row.id.clone(), parent: row.parent.clone(), settings: row.settings.clone() })
        .collect()
}

/// The first interface has the default route. Another leads to the members that name its subnet.
fn interface(state: &State, balancer: &str, port: &Port, is_first: bool) -> Interface {
    let mut ips = Vec::new();
    let mut routes = Vec::new();
    for fixed in &port.ips {
        let Some(subnet) = state.network.subnets.get(&fixed.subnet) else { continue };
        ips.extend(IpNet::new(fixed.address, subnet.cidr.prefix_len()));
        if let Some(via) = subnet.gateway {
            let any =
                if via.is_ipv6() { IpAddr::V6(Ipv6Addr::UNSPECIFIED) } else { Ipv4Addr::UNSPECIFIED.into() };
            routes.extend(IpNet::new(any, 0).ok().filter(|_| is_first).map(|to| Route { to, via }));
            let members = rows::<stored::Member>(&state.balancer, balancer).map(|row| &row.settings);
            let own = members.filter(|member| !is_first && member.subnet.as_ref() == Some(&subnet.id));
            let addresses = own.flat_map(|member| [member.address].into_iter().chain(member.monitor_address));
            let beyond = addresses.filter(|to| to.is_ipv6() == via.is_ipv6() && !subnet.cidr.contains(to));
            routes.extend(beyond.map(|to| Route { to: to.into(), via }));
        }

        let host_routes =
            subnet.host_routes.iter().filter(|route| is_first || route.destination.prefix_len() > 0);
        routes.extend(host_routes.map(|route| Route { to: route.destination, via: route.nexthop }));
    }

    let endpoint =
        RouterInterface { port: port.id.clone(), network: port.network.clone(), mac: port.mac.clone(), ips };
    Interface { endpoint, routes }
}

fn ports<'s>(state: &'s State, placement: &'s Placement) -> impl Iterator<Item = &'s Port> {
    placement.ports.iter().filter_map(|id| state.network.ports.get(id))
}

/// A host would send a request of HTTP for any monitor that has such settings.
fn monitors(all: &Tables, balancer: Option<&str>) -> Vec<Item<stored::Monitor>> {
    let mut monitors = items::<stored::Monitor>(all, balancer);
    for monitor in monitors.iter_mut().filter(|monitor| !monitor.settings.kind.is_http()) {
        monitor.settings.http = None;
    }
    monitors
}

fn desired(state: &State, placement: &Placement) -> Balancer {
    let all = &state.balancer;
    let id = placement.id.as_str();
    let row = all.balancers.get(id).expect("a placement comes and goes with its balancer");
    let serving = (row.is_up && !placement.is_withdrawn).then_some(id);
    let ports = ports(state, placement).filter(|_| !placement.is_withdrawn).enumerate();
    let mut balancer = Balancer {
        id: id.to_owned(),
        revision: placement.revision,
        address: row.settings.address,
        interfaces: ports.map(|(number, port)| interface(state, id, port, number == 0)).collect(),
        listeners: items(all, serving),
        pools: items(all, serving),
        members: items(all, serving),
        monitors: monitors(all, serving),
        policies: items(all, serving),
        rules: items(all, serving),
        files: BTreeMap::new(),
    };

    // A host gets only the keys that it needs now.
    let needed = balancer.secrets().filter_map(|secret| files::find(all, id, secret));
    balancer.files = needed.map(|file| (file.name.clone(), file.pem.clone())).collect();
    balancer
}

/// The balancers that have left a host's plan, and whose removal it has yet to confirm.
fn deleted(state: &State, host: &str) -> Vec<Balancer> {
    let is_placed =
        |id: &str| state.balancer.placements.get(id).is_some_and(|placement| placement.host == host);
    let mut revisions = BTreeMap::<&String, u64>::new();
    for retired in state.network.retired_ports.by(RetiredPortsBy::Host(host)) {
        if !is_placed(&retired.balancer) {
            let revision = revisions.entry(&retired.balancer).or_default();
            *revision = retired.revision.max(*revision);
        }
    }

    let no_address = IpAddr::from(Ipv4Addr::UNSPECIFIED);
    revisions
        .into_iter()
        .map(|(id, revision)| Balancer::withdrawn(id.clone(), revision, no_address))
        .collect()
}

/// A host's balancers. Only those that it lacks are read in full.
pub fn parts(local: &LocalState, state: &State, host: &str, has: Has<'_>) -> Vec<Part<Balancer>> {
    // Its balancers are about to move, so a host that has closed itself must not start them again.
    if state.compute.is_fencing(host) {
        return Vec::new();
    }

    let part = |placement: &Placement| {
        let networks: Vec<_> =
            ports(state, placement).map(|port| Topic::Network(&port.network).id()).collect();
        let generation =
            digest(&("balancer", &placement.id, placement.revision, local.generations.of(&networks)));
        Part::new(generation, has, || desired(state, placement))
    };
    let placed = state.balancer.placements.by(PlacementsBy::Host(host)).map(part);
    let deleted =
        deleted(state, host).into_iter().map(|balancer| Part::new(digest(&balancer), has, || balancer));
    placed.chain(deleted).collect()
}

/// The record after a report. A total that has fallen has begun again, as all do on another host.
fn observed(all: &Tables, old: Observed, host: &str, mut report: Report) -> Observed {
    let Observed { id, mut stats, reported, .. } = old;
    let mut before = if old.host == host { reported } else { BTreeMap::new() };
    let has_listener = |listener: &String| all.listeners.get(listener).is_some_and(|l| l.balancer == id);
    report.health.retain(|member, _| all.members.get(member).is_some_and(|m| m.balancer == id));
    report.stats.retain(|listener, _| has_listener(listener));
    stats.retain(|listener, _| has_listener(listener));
    stats.values_mut().for_each(|stats| stats.active = 0);

    for (listener, now) in &report.stats {
        let sum = stats.entry(listener.clone()).or_default();
        let before = before.get(listener);
        sum.active = now.active;
        for (n, (sum, now)) in sum.totals.iter_mut().zip(now.totals).enumerate() {
            *sum = sum.saturating_add(now.checked_sub(before.map_or(0, |b| b.totals[n])).unwrap_or(now));
        }
    }

    // An agent that has just started may not have read the counters yet.
    before.retain(|listener, _| has_listener(listener));
    before.extend(report.stats);

    let Report { revision, fault, health, .. } = report;
    let fault = fault.map(|fault| fault.chars().take(FAULT_MAX).collect());
    Observed { id, host: host.to_owned(), revision, fault, health, stats, reported: before }
}

/// Frees the addresses that a host no longer has, as its report shows.
fn free_retired_ports(state: &mut State, host: &str, balancer: &str, report: &Report) {
    if report.fault.is_some() {
        return;
    }

    let table = &mut state.network.retired_ports;
    let is_removed = |retired: &&RetiredPort| retired.host == host && retired.revision <= report.revision;
    let removed = table.by(RetiredPortsBy::Balancer(balancer)).filter(is_removed);
    for port in removed.map(|retired| retired.port.clone()).collect::<Vec<_>>() {
        table.remove(&port);
    }
}

/// Takes a host's reports. A withdrawn balancer that it has removed goes to its next host.
pub fn handle_reports(state: &mut State, host: &str, reports: &BTreeMap<String, Report>) {
    for (id, report) in reports {
        free_retired_ports(state, host, id, report);

        let all = &mut state.balancer;
        let is_current = |p: &&Placement| p.host == host && report.revision <= p.revision;
        let Some(placement) = all.placements.get(id).filter(is_current).cloned() else { continue };
        let old = all.observed.get(id).cloned().unwrap_or(Observed { id: id.clone(), ..Observed::default() });
        let mut new = observed(all, old, host, report.clone());
        let has_left =
            placement.is_withdrawn && report.revision == placement.revision && report.fault.is_none();
        if has_left {
            new.reported.clear();
        }
        if all.observed.get(id) != Some(&new) {
            all.observed.put(new);
        }
        if has_left {
            cloud_network::move_balancer(state, placement);
        }
    }
}
