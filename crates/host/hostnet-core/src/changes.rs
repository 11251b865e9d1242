//! [`narrow`]: two plans without the ports and groups that they have in common.
//!
//! The difference between the devices and filters of the narrowed plans is that between those of the whole
//! ones. So a change costs the kernel and `nft` the same on a host with many ports.

use crate::plan::{Group, Network, Plan, Port};
use core::net::IpAddr;
use std::collections::{BTreeMap, BTreeSet};

/// The ids of the items that only one side has, or that differ.
fn differing<T>(
    [old, new]: [&[T]; 2],
    id: fn(&T) -> &String,
    is_same: impl Fn(&T, &T) -> bool,
) -> BTreeSet<&String> {
    // Plans are sorted, so most of a change's neighbours go without a search.
    let front = old.iter().zip(new).take_while(|(a, b)| is_same(a, b)).count();
    let old = &old[front..];
    let new = &new[front..];
    let back = old.iter().rev().zip(new.iter().rev()).take_while(|(a, b)| is_same(a, b)).count();
    let mut left: BTreeMap<&String, &T> =
        old[..old.len() - back].iter().map(|item| (id(item), item)).collect();
    let rest = new[..new.len() - back].iter().filter(|b| !left.remove(id(b)).is_some_and(|a| is_same(a, b)));
    let changed: Vec<&String> = rest.map(id).collect();
    changed.into_iter().chain(left.into_keys()).collect()
}

/// The networks that differ in more than their names and their ports on other hosts.
pub fn changed_networks<'a>(old: &'a Plan, new: &'a Plan) -> BTreeSet<&'a String> {
    let is_same =
        |a: &Network, b: &Network| (&a.id, a.mtu, &a.wire, &a.subnets) == (&b.id, b.mtu, &b.wire, &b.subnets);
    differing([&old.networks, &new.networks], |n| &n.id, is_same)
}

/// The changed ports, and one more of each network: some kernel objects exist only while a network has any
/// port.
fn ports<'a>(old: &'a Plan, new: &'a Plan) -> BTreeSet<&'a String> {
    let mut ids = differing([&old.ports, &new.ports], |p| &p.id, Port::eq);
    ids.extend(differing([&old.multi_queue, &new.multi_queue], |id| id, String::eq));
    let networks = changed_networks(old, new);
    let mut covered = BTreeSet::new();

    // A port with a second binding changes what the tunnel has for its MAC address.
    let remote = [old, new].into_iter().flat_map(|plan| &plan.networks).flat_map(|n| &n.remote);
    let remote: BTreeSet<&String> = remote.map(|r| &r.mac).collect();
    for p in &new.ports {
        if !ids.contains(&p.id)
            && (covered.insert(&p.network) || networks.contains(&p.network) || remote.contains(&p.mac))
        {
            ids.insert(&p.id);
        }
    }

    ids
}

/// The groups whose chains or sets change. A rule changes, too, when the group that it names comes or goes.
fn groups<'a>(old: &'a Plan, new: &'a Plan) -> BTreeSet<&'a String> {
    let mut ids = differing([&old.groups, &new.groups], |g| &g.id, Group::eq);
    let lone = differing([&old.groups, &new.groups], |g| &g.id, |a, b| a.id == b.id);
    let names_lone =
        |g: &&Group| g.rules.iter().filter_map(|r| r.remote.as_ref()).any(|id| lone.contains(id));
    ids.extend(new.groups.iter().filter(names_lone).map(|g| &g.id));
    ids
}

/// A changed group, without the members that the other plan has, too.
fn own_members(group: &Group, other: &Plan) -> Group {
    let other = other.groups.iter().find(|g| g.id == group.id).map_or(&[][..], |g| &g.members);
    // The cloud sorts them, but a plan from a file need not.
    let is_common = |address: &IpAddr| other.binary_search(address).is_ok() || other.contains(address);
    let members = group.members.iter().copied().filter(|address| !is_common(address)).collect();
    Group { id: group.id.clone(), rules: group.rules.clone(), members }
}

/// The old and the new plan with only what differs, and what that refers to.
pub fn narrow(old: &Plan, new: &Plan) -> [Plan; 2] {
    let ports = ports(old, new);
    let groups = groups(old, new);
    let [old_ports, new_ports] =
        [old, new].map(|plan| plan.ports.iter().filter(|p| ports.contains(&p.id)).collect::<Vec<_>>());

    let changed = [old, new].into_iter().flat_map(|plan| &plan.groups).filter(|g| groups.contains(&g.id));
    let named = changed.flat_map(|g| &g.rules).filter_map(|r| r.remote.as_ref());
    let named: BTreeSet<&String> =
        named.chain(old_ports.iter().chain(&new_ports).flat_map(|p| &p.groups)).collect();
    [(old, new, old_ports), (new, old, new_ports)].map(|(plan, other, own)| {
        let group = |g: &Group| match groups.contains(&g.id) {
            true => Some(own_members(g, other)),
            false => named.contains(&g.id).then(|| Group {
                id: g.id.clone(),
                rules: Vec::new(),
                members: Vec::new(),
            }),
        };

        Plan {
            address: plan.address,
            flooding: plan.flooding,
            hosts: plan.hosts.clone(),
            networks: plan.networks.clone(),
            ports: own.into_iter().cloned().collect(),
            multi_queue: plan.multi_queue.iter().filter(|id| ports.contains(id)).cloned().collect(),
            groups: plan.groups.iter().filter_map(group).collect(),
            routers: plan.routers.clone(),
            balancers: Vec::new(),
        }
    })
}
